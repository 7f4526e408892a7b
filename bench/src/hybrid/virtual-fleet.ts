// Limiters and a real Redis on a virtual clock. Each script call carries the time as a further argument.

import { setImmediate as nextTick } from "node:timers/promises";
import { type Command, Redis } from "ioredis";
import { createLimiter, type Limiter, type PolicyOptions } from "tidegate";
import { redisStore } from "tidegate/redis";
import { createLoop, VirtualTime } from "tidegate-simulator";
import type { RedisServer } from "tidegate-test-support/redis-server";
import { SCRIPT } from "../../../packages/tidegate/src/stores/redis/script.ts";

const READS_TIME = /local time = (redis\.)?call\('TIME'\)/;
const withTime = (script: string) =>
  script.replace(READS_TIME, "$& time[1], time[2] = 0, table.remove(ARGV)");

export class VirtualFleet {
  readonly nodes: Limiter[] = [];
  readonly clock = { now: () => this.#time.nowUs };
  /** It starts tomorrow, so that no key expires during a run. */
  readonly #time = new VirtualTime(1_000 * (Date.now() + 86_400_000));
  readonly #clients: Redis[] = [];
  /** Calls to Redis, and work at the end of a tick. */
  #pending: Promise<unknown>[] = [];

  async addNode(redis: RedisServer, api: PolicyOptions): Promise<void> {
    if (!READS_TIME.test(SCRIPT.text)) throw new Error("the script reads the time in another way");
    const client = new Redis(redis.url);
    this.#clients.push(client);
    const sha = String(await client.script("LOAD", withTime(SCRIPT.text)));
    const send = client.sendCommand.bind(client);
    client.sendCommand = (command, stream) => {
      this.#addTime(command, sha);
      this.#pending.push(command.promise);
      return send(command, stream);
    };
    const timer = createLoop(this.#time, (callback) => callback());
    const scheduler = {
      afterTick: (work: () => void) => void this.#pending.push(nextTick().then(work)),
    };
    const store = redisStore({ client, internal: { scheduler } });
    const internal = { timer, scheduler };
    this.nodes.push(
      createLimiter<string>({ store, clock: this.clock, policies: { api }, internal }),
    );
  }

  #addTime({ args }: Command, sha: string): void {
    const first = String(args[0]);
    const replaced = first === SCRIPT.sha ? sha : withTime(first);
    if (replaced === first) return;
    args[0] = replaced;
    args.push(String(this.clock.now()));
  }

  /** Advances the clock, and waits until Redis has answered all calls. */
  async advance(ms: number): Promise<void> {
    await this.#time.runUntil(this.#time.nowUs + 1_000 * ms);
    while (this.#pending.length > 0) {
      await Promise.allSettled(this.#pending.splice(0));
      await nextTick();
    }
  }

  disconnect(): void {
    for (const client of this.#clients) client.disconnect();
  }
}
