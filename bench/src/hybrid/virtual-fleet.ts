// Limiters and a real Redis on a virtual clock.

import { setImmediate as nextTick } from "node:timers/promises";
import { Redis } from "ioredis";
import { createLimiter, type Limiter, type PolicyOptions } from "tidegate";
import { redisStore } from "tidegate/redis";
import { createLoop, VirtualTime } from "tidegate-simulator";
import { sendTimeAlong } from "tidegate-test-support/manual-redis";
import type { RedisServer } from "tidegate-test-support/redis-server";
import { isAllowed, verifyLimiter } from "../verify.ts";

export class VirtualFleet {
  readonly nodes: Limiter[] = [];
  readonly clock = { now: () => this.#time.nowUs };
  /** It starts tomorrow, so that no key expires during a run. */
  readonly #time = new VirtualTime(1_000 * (Date.now() + 86_400_000));
  readonly #clients: Redis[] = [];
  /** Calls to Redis, and work at the end of a tick. */
  #pending: Promise<unknown>[] = [];

  async addNode(redis: RedisServer, api: PolicyOptions): Promise<void> {
    const client = new Redis(redis.url);
    this.#clients.push(client);
    await sendTimeAlong(client, this.clock);
    const send = client.sendCommand.bind(client);
    client.sendCommand = (command, stream) => {
      this.#pending.push(command.promise);
      return send(command, stream);
    };
    const timer = createLoop(this.#time, (callback) => callback());
    const scheduler = {
      afterTick: (work: () => void) => void this.#pending.push(nextTick().then(work)),
    };
    const store = redisStore({ client, internal: { scheduler } });
    const internal = { timer, scheduler };
    // Under "allow", isCounted() reveals a check that has timed out.
    const policies = { api: { ...api, onStoreFailure: "allow" } } as const;
    this.nodes.push(createLimiter<string>({ store, clock: this.clock, policies, internal }));
  }

  /** Advances the clock, and waits until Redis has answered all calls. */
  async advance(ms: number): Promise<void> {
    await this.#time.runUntil(this.#time.nowUs + 1_000 * ms);
    while (this.#pending.length > 0) {
      await Promise.allSettled(this.#pending.splice(0));
      await nextTick();
    }
  }

  /** Runs the trial on the first node. The clock advances meanwhile, because a check may wait for a timer. */
  async verify(name: string): Promise<void> {
    const check = (key: string) => this.nodes[0]!.check({ policy: "api", key }).then(isAllowed);
    const trial = verifyLimiter(name, check);

    let hasEnded = false;
    void Promise.allSettled([trial]).then(() => {
      hasEnded = true;
    });
    while (!hasEnded) await this.advance(1);
    await trial;
  }

  disconnect(): void {
    for (const client of this.#clients) client.disconnect();
  }
}
