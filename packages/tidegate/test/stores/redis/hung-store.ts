// Set-up for the tests of how the Redis store batches its requests: a store whose Redis never answers, and whose ticks
// of the event loop end on command.

import { slidingLog, tokenBucket } from "tidegate";
import { createPolicy } from "../../../src/policy/policy.ts";
import { createKeyNames, type HashTag } from "../../../src/stores/redis/protocol/key.ts";
import { RedisStore } from "../../../src/stores/redis/redis-store.ts";
import { createManualClock } from "../../support/manual-clock.ts";

/** The requests that fill a call. */
export const MAX_BATCH = 128;

export const NO_SCRIPT = { text: "", sha: "" };
export const OPTIONS = {
  nameOf: createKeyNames("tidegate", undefined),
  prefix: "tidegate",
  timer: { after: () => () => {} },
  clock: createManualClock(),
};

export const LOG = createPolicy("log", { limits: [slidingLog({ limit: 5, window: "1h" })] });
export const BUCKET = createPolicy("bucket", {
  limits: [tokenBucket({ capacity: 5, refill: "1/s" })],
});

/** `calls` has a function for each call to Redis, which makes it fail. */
export function createHungStore({
  cluster = false,
  hashTag = undefined as HashTag | undefined,
  splitsTicks = true,
} = {}) {
  const ticks: (() => void)[] = [];
  const calls: ((error: Error) => void)[] = [];
  const send = () => new Promise<never>((_resolve, reject) => calls.push(reject));
  const store = new RedisStore({ cluster, ordered: true, send }, NO_SCRIPT, {
    ...OPTIONS,
    nameOf: createKeyNames("tidegate", hashTag),
    maxBatch: MAX_BATCH,
    splitsTicks,
    scheduler: { afterTick: (work) => void ticks.push(work) },
  });
  return {
    store,
    calls,
    endTick() {
      for (const work of ticks.splice(0)) work();
    },
    failCalls() {
      for (const fail of calls.splice(0)) fail(new Error("gone"));
    },
  };
}

/** Takes one unit by a plain check. */
export async function takeByCheck(
  store: RedisStore,
  key: string,
  policy = BUCKET,
): Promise<unknown> {
  return store.check({ policy, key, cost: 1 });
}

/** Takes one unit by the general command, as a list of requests does. */
export function takeByList(store: RedisStore, key: string, policy = BUCKET): Promise<unknown> {
  return store.run({ kind: "take", parts: [{ policy, key, cost: 1 }] });
}
