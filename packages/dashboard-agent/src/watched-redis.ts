// The node's calls to Redis. Their results show whether Redis answers, so the node needs no pings.

import { describeRedisFault } from "tidegate/internal";
import { scaleTimeout } from "tidegate/internal/platform";
import type { RedisCommands } from "tidegate/internal/redis";
import { backgroundTimers, within } from "tidegate-control/base";

/** The application's client may queue commands for as long as Redis is down, so their time and number are bounded. */
const TIMEOUT_MS = 2_000;
const MAX_UNANSWERED = 64;

export class WatchedRedis implements RedisCommands {
  readonly cluster: boolean;
  readonly ordered = false;
  /** Why the last call failed; undefined if it did not. */
  failure: string | undefined;
  readonly #commands: RedisCommands;
  #unanswered = 0;

  constructor(commands: RedisCommands) {
    this.#commands = commands;
    this.cluster = commands.cluster;
  }

  async send(key: string, args: string[], waitMs: number): Promise<unknown> {
    try {
      if (this.#unanswered >= MAX_UNANSWERED) throw new Error("no answer");
      const reply = this.#commands.send(key, args, waitMs).finally(() => {
        this.#unanswered -= 1;
      });
      this.#unanswered += 1;

      // Two halves, so that one long stall of this process is not taken for an outage.
      const waitHalf = () => within(scaleTimeout(TIMEOUT_MS) / 2, backgroundTimers, reply);
      const isAnswered = (await waitHalf()) || (await waitHalf());
      if (!isAnswered) throw new Error("no answer");

      this.failure = undefined;
      return await reply;
    } catch (cause) {
      this.failure = describeRedisFault(cause, this.cluster);
      throw new Error(this.failure, { cause });
    }
  }

  close(): void {
    this.#commands.close?.();
  }
}
