// The Redis store collects the requests of a tick of the event loop, and sends them as one script call when the tick
// ends or the call is full. If Redis is idle, it may send the first half of a tick early, guessing its size from the
// tick before. It bounds what may wait for Redis, and rejects the rest as overload.
//
// Unless a test says otherwise, Redis never answers. The test ends each tick by hand, and makes the calls fail.

import assert from "node:assert/strict";
import { slidingLog, tokenBucket } from "tidegate";
import { test } from "vitest";
import { OVERLOADED } from "../../../src/errors.ts";
import { createPolicy } from "../../../src/policy/policy.ts";
import { createKeyNames, type HashTag } from "../../../src/stores/redis/protocol/key.ts";
import { RedisStore } from "../../../src/stores/redis/redis-store.ts";
import { createManualClock } from "../../support/manual-clock.ts";
import { settled } from "../../support/manual-timer.ts";

/** The store's bounds: the keys that may wait for an answer, and its calls in flight. */
const MAX_WAITING_KEYS = 100_000;
const MAX_CALLS = 10_000;
/** The requests that fill a call. */
const MAX_BATCH = 128;

const NO_SCRIPT = { text: "", sha: "" };
const OPTIONS = {
  nameOf: createKeyNames("tidegate", undefined),
  prefix: "tidegate",
  timer: { after: () => () => {} },
  clock: createManualClock(),
};

/** Creates a store whose ticks end on command. `calls` has a function for each call to Redis, which makes it fail. */
function createHungStore({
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

const log = createPolicy("log", { limits: [slidingLog({ limit: 5, window: "1h" })] });
const bucket = createPolicy("bucket", { limits: [tokenBucket({ capacity: 5, refill: "1/s" })] });

/** Asserts that each outcome is a failure of the store, and counts them by message. */
function countStoreFailures(outcomes: readonly PromiseSettledResult<unknown>[]) {
  const counts = new Map<string, number>();
  for (const outcome of outcomes) {
    assert.equal(outcome.status, "rejected");
    const { code, message } = (outcome as PromiseRejectedResult).reason;
    assert.equal(code, "STORE_UNAVAILABLE");
    counts.set(message, (counts.get(message) ?? 0) + 1);
  }
  return Object.fromEntries(counts);
}

test("a check is sent before its tick ends only if the tick before had a single one", async () => {
  const { store, calls, endTick, failCalls } = createHungStore();
  const sentEarly = [];

  for (const checks of [1, 1, 4, 4, 1, 1]) {
    const answers = Array.from({ length: checks }, (_, key) =>
      Promise.resolve(store.check({ policy: bucket, key: `${key}`, cost: 1 })),
    );
    sentEarly.push(calls.length);
    endTick();
    failCalls();
    await Promise.allSettled(answers);
  }

  assert.deepEqual(sentEarly, [0, 1, 1, 0, 0, 1]);
});

test("trap 8: requests to a hanging Redis are bounded, and all are answered in the end", {
  tags: "long",
}, async () => {
  const { store, calls, endTick } = createHungStore();
  const requestCount = 120_000;
  const answers: Promise<unknown>[] = [];
  // A mix of two policies and 50 keys. Every fourth request is a list, and the others are plain checks.
  for (let index = 0; index < requestCount; index += 1) {
    const part = { policy: index % 2 === 0 ? log : bucket, key: `k${index % 50}`, cost: 1 };
    answers.push(
      index % 4 === 3
        ? store.run({ kind: "take", parts: [part] })
        : Promise.resolve(store.check(part)),
    );
  }
  const outcomes = Promise.allSettled(answers);
  endTick();
  assert.ok(calls.length <= MAX_CALLS, `${calls.length} calls`);

  for (const fail of calls) fail(new Error("gone"));
  assert.deepEqual(countStoreFailures(await outcomes), {
    "Redis gave no answer: gone": MAX_WAITING_KEYS,
    [OVERLOADED.message]: requestCount - MAX_WAITING_KEYS,
  });

  const next = Promise.resolve(store.check({ policy: log, key: "k", cost: 1 }));
  endTick();
  calls.at(-1)!(new Error("still gone"));
  await assert.rejects(next, /still gone/, "there is room again");
});

test("trap 8: each key of a combined request counts", async () => {
  const { store, endTick } = createHungStore();
  const requestCount = 2_000;
  const keysPerRequest = 64;
  const parts = Array.from({ length: keysPerRequest }, (_, index) => ({
    policy: bucket,
    key: `k${index}`,
    cost: 1,
  }));
  let rejected = 0;
  const answers: Promise<void>[] = [];
  for (let index = 0; index < requestCount; index += 1) {
    answers.push(
      Promise.resolve(store.run({ kind: "take", parts })).then(
        () => assert.fail("answered"),
        ({ message }: Error) => {
          rejected += message === OVERLOADED.message ? 1 : 0;
        },
      ),
    );
  }

  endTick();
  // The first 1,563 requests hang for ever, so wait only for some of the 437 that are rejected.
  await Promise.all(answers.slice(-400));
  assert.equal(rejected, requestCount - Math.ceil(MAX_WAITING_KEYS / keysPerRequest));
});

test("trap 8: calls to a Cluster are bounded by slot", () => {
  const { store, calls, endTick } = createHungStore({ cluster: true });

  for (let index = 0; index < MAX_CALLS + 2_000; index += 1) {
    Promise.resolve(store.check({ policy: log, key: `k${index}`, cost: 1 })).catch(() => {});
    endTick();
  }

  assert.ok(calls.length <= MAX_CALLS, `${calls.length} calls`);
});

type Take = (store: RedisStore, key: string) => Promise<unknown>;
const takeByCheck: Take = async (store, key) => store.check({ policy: bucket, key, cost: 1 });
const takeByList: Take = (store, key) =>
  store.run({ kind: "take", parts: [{ policy: bucket, key, cost: 1 }] });

/** Takes `keys` in one way, and a further key in another way, in one tick. Returns the error codes of `keys`. */
async function errorCodesOfTick(
  { store, calls, endTick, failCalls }: ReturnType<typeof createHungStore>,
  keys: readonly string[],
  { take, takeLast }: { take: Take; takeLast: Take },
): Promise<unknown[]> {
  const outcomes = Promise.allSettled(keys.map((key) => take(store, key)));
  const lastOutcome = Promise.allSettled([takeLast(store, "other")]);
  endTick();
  await settled();
  assert.equal(calls.length, 1, "commands of one tick share a call");

  failCalls();
  const codes = (await outcomes).map((outcome) => (outcome as PromiseRejectedResult).reason.code);
  await lastOutcome;
  return codes;
}

for (const cluster of [false, true]) {
  test(`an invalid hash tag fails only its own call${cluster ? ", in a Cluster" : ""}`, async () => {
    const hashTag: HashTag = ({ key }) => (key === "bad" ? "" : "all");
    const hung = createHungStore({ cluster, hashTag, splitsTicks: false });

    for (const ways of [
      { take: takeByCheck, takeLast: takeByList },
      { take: takeByList, takeLast: takeByCheck },
    ]) {
      for (const keys of [["bad", "a"], ["a", "bad", "b"], ["bad"]]) {
        const expected = keys.map((key) =>
          key === "bad" ? "INVALID_OPTION" : "STORE_UNAVAILABLE",
        );
        assert.deepEqual(await errorCodesOfTick(hung, keys, ways), expected);
      }
    }
  });
}

test("if a call cannot be written, the check that filled it is rejected too", async () => {
  const { store, calls } = createHungStore({
    hashTag: ({ key }) => (key === "untagged" ? "" : "tag"),
  });
  const connected = store.connecting()!;
  calls[0]!(new Error("gone"));
  await assert.rejects(connected);

  // This refund names a second key, whose hash tag is invalid. The checks behind it fill the call.
  const part = { policy: bucket, key: "k", cost: 1 };
  const undoes = { first: { ...part, key: "untagged" }, id: "id", deniedUs: 1, ttlUs: 1 };
  const errors: unknown[] = [];
  const collect = (error: unknown) => errors.push(error);
  store.run({ kind: "give", part, takenAt: 0, undoes }).catch(collect);
  for (let index = 1; index < MAX_BATCH; index += 1) {
    store.check({ policy: bucket, key: "k", cost: 1 }).then(() => undefined, collect);
  }

  await settled();
  assert.equal(errors.length, MAX_BATCH);
});

test("after a busy tick, an idle Redis gets half of the next tick's checks at once", async () => {
  const { store, calls, endTick, failCalls } = createHungStore();
  let keys = 0;
  /** Returns the number of calls that these checks have caused before the end of their tick. */
  const earlyCallsFor = (count: number) => {
    const before = calls.length;
    for (let index = 0; index < count; index += 1) {
      Promise.resolve(store.check({ policy: bucket, key: `k${keys}`, cost: 1 })).catch(() => {});
      keys += 1;
    }
    return calls.length - before;
  };
  const finishTick = async () => {
    endTick();
    await settled();
    failCalls();
    await settled();
  };

  // The first tick waits for the connection.
  earlyCallsFor(2);
  await finishTick();
  await finishTick();

  assert.equal(earlyCallsFor(16), 0);
  await finishTick();

  assert.equal(earlyCallsFor(64), 0, "a tick of 16 checks is too small to be split");
  await finishTick();

  assert.equal(earlyCallsFor(31), 0);
  assert.equal(earlyCallsFor(1), 1, "the 32nd check is half of the last tick's 64");
  assert.equal(earlyCallsFor(60), 0, "Redis is no longer idle");
  await finishTick();
});

test("a check that fills its call gets the answer of a client that answers at once", async () => {
  // The script's reply: its time, and an allowed check.
  const send = async () => [0, 1];
  const options = { ...OPTIONS, maxBatch: 1, scheduler: { afterTick() {} } };
  const store = new RedisStore({ cluster: false, ordered: true, send }, NO_SCRIPT, options);
  await store.connecting();
  const check = store.check({ policy: bucket, key: "k", cost: 1 });
  await settled();
  assert.equal((await check).allowed, true);
});
