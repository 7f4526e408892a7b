// The store for Cloudflare spreads its keys over several Durable Objects, which it reaches through a binding. Here the
// binding is a fake on a manual clock, whose objects keep nothing in memory, as if evicted after each call. Two shared
// suites compare the store with a reference; most other tests make its objects fail.

import assert from "node:assert/strict";
import { type Clock, createLimiter, fixedWindow, manualClock, type Telemetry } from "tidegate";
import { durableObjectStore, type ObjectBinding, type ObjectStorage } from "tidegate/cloudflare";
import { closeAfterTest } from "tidegate-test-support/close-after-test";
import { createObjectStorage } from "tidegate-test-support/object-storage";
import { SEED } from "tidegate-test-support/seed";
import { sized } from "tidegate-test-support/size";
import { protocolOf } from "tidegate-test-support/stores";
import { test } from "vitest";
import { libraryWorld } from "../../../../../test/behaviour/combinations/library-worlds.ts";
import { findFault } from "../../../../../test/behaviour/combinations/run-history.ts";
import { slotByKey } from "../../../../../test/behaviour/combinations/world.ts";
import { equalsMemory } from "../../../../../test/behaviour/integration/database-suites.ts";
import { answerCalls } from "../../../src/stores/cloudflare/counts-object.ts";
import { DurableObjectStore } from "../../../src/stores/cloudflare/durable-objects.ts";
import { settled } from "../../support/manual-timer.ts";

const limits = [fixedWindow({ limit: 1_000, window: "1d" })];
const timerThatNeverFires = { after: () => () => {} };
const waitUntil = () => {};

/** Creates a binding whose objects run the real code of a Durable Object, each on a storage of its own. */
function createBinding(clock: Clock): ObjectBinding {
  const storages = new Map<string, ObjectStorage>();
  return {
    getByName: (name) => ({
      async fetch(_url, { body }) {
        if (!storages.has(name)) storages.set(name, createObjectStorage());
        const text = answerCalls(storages.get(name)!, body as string, clock.now());
        return { ok: true, text: async () => text } as Response;
      },
    }),
  };
}

// Random commands must get the same answers from a single object as from the memory store.
equalsMemory(sized(40, 3), (clock) => {
  let storage: ObjectStorage;
  return {
    open: () =>
      new DurableObjectStore(1, async (_, body) => answerCalls(storage, body, clock.now())),
    async clear() {
      storage = createObjectStorage(false);
    },
  };
});

test("random histories match the model", async () => {
  const limiterCount = 2;
  const world = libraryWorld("central", limiterCount, async (clock) => {
    const store = durableObjectStore({ binding: createBinding(clock), waitUntil });
    return { store: protocolOf(store), idle: settled };
  });
  // The command that a failure prints, to repeat its seed.
  const replay =
    "npm test -- packages/tidegate/test/stores/cloudflare/durable-objects.slow.test.ts --seed";
  for (let seed = SEED; seed < SEED + sized(10, 2); seed += 1)
    assert.equal(await findFault(replay, { ...world, slotOf: slotByKey }, seed), undefined);
});

test("a failing object has a circuit of its own, which later calls close without any timer", async () => {
  const clock = manualClock(Date.UTC(2026, 0, 1));
  const working = createBinding(clock);
  let isDown = true;
  let failedFetches = 0;
  const getByName = (name: string) => {
    if (name !== "tidegate-0" || !isDown) return working.getByName(name);
    failedFetches += 1;
    return { fetch: () => Promise.reject(new Error("overloaded")) };
  };
  const states: string[] = [];
  const limiter = closeAfterTest(
    createLimiter({
      store: durableObjectStore({ binding: { getByName }, waitUntil, objects: 2 }),
      policies: { api: { limits } },
      clock,
      internal: { timer: timerThatNeverFires },
      telemetry: { onCircuitChange: ({ node, state }) => states.push(`${node} ${state}`) },
    }),
  );
  const sourceOf = async (key: string) => (await limiter.check({ policy: "api", key })).source;

  // The key "a" is in the failing object, and "b" in the other one.
  for (let count = 0; count < 20; count += 1) {
    assert.equal(await sourceOf("a"), "fallback");
    assert.equal(await sourceOf("b"), "store");
  }
  assert.equal(failedFetches, 5, "five failures open the circuit");

  // An open circuit lets one call through as a probe, once its pause has passed.
  for (const ms of [2_000, 2_000, -3_600_000]) {
    clock.advanceMs(ms);
    for (let count = 0; count < 3; count += 1) await sourceOf("a");
  }
  assert.equal(failedFetches, 5 + 3, "one call after each pause, also if the clock steps back");

  isDown = false;
  clock.advanceMs(2_000);
  assert.equal(await sourceOf("a"), "store");
  assert.deepEqual(
    states.slice(-3),
    ["open", "half-open", "closed"].map((state) => `tidegate-0 ${state}`),
  );
});

/** Returns valid options of a store whose objects all answer like this. */
const optionsWith = (fetch: () => Promise<Response>) => ({
  binding: { getByName: () => ({ fetch }) },
  waitUntil,
});
const notFound = async () => new Response("", { status: 404 });

function limiterWith(fetch: () => Promise<Response>, telemetry: Telemetry = { onWarning() {} }) {
  return closeAfterTest(
    createLimiter({
      store: durableObjectStore(optionsWith(fetch)),
      policies: { api: { limits } },
      telemetry,
    }),
  );
}

test("the default timeout is 500 ms", async () => {
  const timeouts: number[] = [];
  const limiter = limiterWith(() => Promise.reject(new Error("overloaded")), {
    onCircuitChange: ({ timeoutMs }) => timeouts.push(timeoutMs),
  });

  for (let count = 0; count < 10; count += 1) await limiter.check({ policy: "api", key: "k" });

  assert.equal(timeouts[0], 500);
});

test("wrong options are rejected", () => {
  for (const field of ["binding", "waitUntil", "objects"]) {
    assert.throws(() => durableObjectStore({ ...optionsWith(notFound), [field]: 0 }), { field });
  }
});

test("a hybrid policy is rejected", () => {
  const store = durableObjectStore(optionsWith(notFound));
  const api = { limits, coordination: "hybrid" } as const;
  assert.throws(() => createLimiter({ store, policies: { api } }), /"central"/);
});

test("a failing object gives the policy's answer", async () => {
  const limiter = limiterWith(notFound);

  assert.equal((await limiter.check({ policy: "api", key: "k" })).source, "fallback");
  await assert.rejects(limiter.ping(), /status is 404/);
});

test("if Cloudflare reports an object as overloaded, its checks are denied, and no circuit opens", async () => {
  const fetch = () => Promise.reject(Object.assign(new Error("overloaded"), { overloaded: true }));
  const limiter = limiterWith(fetch);

  for (let count = 0; count < 10; count += 1) {
    const { allowed, source } = await limiter.check({ policy: "api", key: "busy" });
    assert.deepEqual({ allowed, source }, { allowed: false, source: "overload" });
  }
});
