// The Redis store with a Redis that never responds: the bound of its queue, and the end of queued calls.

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

const NO_SCRIPT = { text: "", sha: "" };
const OPTIONS = {
  nameOf: createKeyNames("tidegate", undefined),
  prefix: "tidegate",
  timer: { after: () => () => {} },
  clock: createManualClock(),
};

/** Creates a store whose ticks end on command. `calls` has a function for each call to Redis, which makes it fail. */
function createHung({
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
    maxBatch: 128,
    splitsTicks,
    scheduler: { afterTick: (work) => void ticks.push(work) },
  });
  return {
    store,
    calls,
    endTick() {
      for (const work of ticks.splice(0)) work();
    },
  };
}

const log = createPolicy("log", { limits: [slidingLog({ limit: 5, window: "1h" })] });
const bucket = createPolicy("bucket", { limits: [tokenBucket({ capacity: 5, refill: "1/s" })] });

test("a check is sent before its tick ends only if the tick before had a single one", async () => {
  const { store, calls, endTick } = createHung();
  const sentEarly = [];

  for (const checks of [1, 1, 4, 4, 1, 1]) {
    const answers = Array.from({ length: checks }, (_, key) =>
      Promise.resolve(store.check({ policy: bucket, key: `${key}`, cost: 1 })),
    );
    sentEarly.push(calls.length);
    endTick();
    for (const fail of calls.splice(0)) fail(new Error("gone"));
    await Promise.allSettled(answers);
  }

  assert.deepEqual(sentEarly, [0, 1, 1, 0, 0, 1]);
});

test("trap 8: requests to a hanging Redis are bounded, and all are answered in the end", {
  tags: "long",
}, async () => {
  const { store, calls, endTick } = createHung();
  const asks: Promise<unknown>[] = [];
  for (let index = 0; index < 120_000; index += 1) {
    const key = `k${index % 50}`;
    const policy = index % 2 === 0 ? log : bucket;
    asks.push(
      index % 4 === 3
        ? store.run({ kind: "take", parts: [{ policy, key, cost: 1 }] })
        : Promise.resolve(store.check({ policy, key, cost: 1 })),
    );
  }
  const outcomes = Promise.allSettled(asks);
  endTick();
  assert.ok(calls.length <= MAX_CALLS, `${calls.length} calls`);

  for (const fail of calls) fail(new Error("gone"));
  const messages = new Map<string, number>();
  for (const outcome of await outcomes) {
    assert.equal(outcome.status, "rejected");
    const { code, message } = (outcome as PromiseRejectedResult).reason;
    assert.equal(code, "STORE_UNAVAILABLE");
    messages.set(message, (messages.get(message) ?? 0) + 1);
  }
  assert.deepEqual(Object.fromEntries(messages), {
    "Redis gave no answer: gone": MAX_WAITING_KEYS,
    [OVERLOADED.message]: 120_000 - MAX_WAITING_KEYS,
  });

  const next = Promise.resolve(store.check({ policy: log, key: "k", cost: 1 }));
  endTick();
  calls.at(-1)!(new Error("still gone"));
  await assert.rejects(next, /still gone/, "there is room again");
});

test("trap 8: each key of a combined request counts", async () => {
  const { store, endTick } = createHung();
  const parts = Array.from({ length: 64 }, (_, index) => ({
    policy: bucket,
    key: `k${index}`,
    cost: 1,
  }));
  let rejected = 0;
  const answers: Promise<void>[] = [];
  for (let index = 0; index < 2_000; index += 1) {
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
  await Promise.all(answers.slice(-400));
  assert.equal(rejected, 2_000 - Math.ceil(MAX_WAITING_KEYS / 64));
});

test("trap 8: calls to a Cluster are bounded by slot", () => {
  const { store, calls, endTick } = createHung({ cluster: true });

  for (let index = 0; index < 12_000; index += 1) {
    Promise.resolve(store.check({ policy: log, key: `k${index}`, cost: 1 })).catch(() => {});
    endTick();
  }

  assert.ok(calls.length <= MAX_CALLS, `${calls.length} calls`);
});

for (const cluster of [false, true]) {
  test(`an invalid hash tag fails only its own call${cluster ? ", in a Cluster" : ""}`, async () => {
    const hashTag: HashTag = ({ key }) => (key === "bad" ? "" : "all");
    const { store, calls, endTick } = createHung({ cluster, hashTag, splitsTicks: false });
    const ways: ((key: string) => Promise<unknown>)[] = [
      async (key: string) => store.check({ policy: bucket, key, cost: 1 }),
      (key: string) => store.run({ kind: "take", parts: [{ policy: bucket, key, cost: 1 }] }),
    ];
    for (const [index, ask] of ways.entries()) {
      // Before all others, between them, and alone in its tick.
      for (const keys of [["bad", "a"], ["a", "bad", "b"], ["bad"]]) {
        const outcomes = Promise.allSettled(keys.map((key) => ask(key)));
        // Something else ends the tick.
        const other = Promise.allSettled([ways[(index + 1) % ways.length]!("other")]);
        endTick();
        await settled();
        assert.equal(calls.length, 1, "commands of one tick share a call");
        for (const fail of calls.splice(0)) fail(new Error("gone"));
        const codes = (await outcomes).map(
          (outcome) => (outcome as PromiseRejectedResult).reason.code,
        );
        const expected = keys.map((key) =>
          key === "bad" ? "INVALID_OPTION" : "STORE_UNAVAILABLE",
        );
        assert.deepEqual(codes, expected);
        await other;
      }
    }
  });
}

test("if a call cannot be written, the check that filled it is rejected too", async () => {
  const { store, calls } = createHung({ hashTag: ({ key }) => (key === "untagged" ? "" : "tag") });
  const connected = store.connecting()!;
  calls[0]!(new Error("gone"));
  await assert.rejects(connected);

  const part = { policy: bucket, key: "k", cost: 1 };
  const undoes = { first: { ...part, key: "untagged" }, id: "id", deniedUs: 1, ttlUs: 1 };
  const errors: unknown[] = [];
  const collect = (error: unknown) => errors.push(error);
  store.run({ kind: "give", part, takenAt: 0, undoes }).catch(collect);
  for (let index = 1; index < 128; index += 1) {
    store.check({ policy: bucket, key: "k", cost: 1 }).then(() => undefined, collect);
  }

  await settled();
  assert.equal(errors.length, 128);
});

test("after a busy tick, an idle Redis gets half of the next tick's checks at once", async () => {
  const { store, calls, endTick } = createHung();
  let keys = 0;
  /** Returns the number of calls that these checks have caused before the end of their tick. */
  const ask = (count: number) => {
    const before = calls.length;
    for (let index = 0; index < count; index += 1) {
      Promise.resolve(store.check({ policy: bucket, key: `k${keys}`, cost: 1 })).catch(() => {});
      keys += 1;
    }
    return calls.length - before;
  };
  const answerAll = async () => {
    endTick();
    await settled();
    for (const fail of calls.splice(0)) fail(new Error("gone"));
    await settled();
  };

  // The first tick waits for the connection.
  ask(2);
  await answerAll();
  await answerAll();

  assert.equal(ask(16), 0);
  await answerAll();

  assert.equal(ask(64), 0, "the tick before was quiet");
  await answerAll();

  assert.equal(ask(31), 0);
  assert.equal(ask(1), 1, "the 32nd check is half of the last tick's 64");
  assert.equal(ask(60), 0, "Redis is no longer idle");
  await answerAll();
});

test("a check that fills its call gets the answer of a client that answers at once", async () => {
  const send = async () => [0, 1];
  const options = { ...OPTIONS, maxBatch: 1, scheduler: { afterTick() {} } };
  const store = new RedisStore({ cluster: false, ordered: true, send }, NO_SCRIPT, options);
  await store.connecting();
  const check = store.check({ policy: bucket, key: "k", cost: 1 });
  await settled();
  assert.equal((await check).allowed, true);
});
