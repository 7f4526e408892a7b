// If a store gets more calls than it can answer, they wait in a queue. The check of an HTTP request may wait there for
// half a second, and is then *shed*: decided without the store. Direct calls of the limiter, such as those of a batch
// job, wait longer. The paced store of these tests answers only while virtual time advances, until `stopPacing()`.

import assert from "node:assert/strict";
import { withRateLimit } from "tidegate/fetch";
import { CallQueue, wrapStore } from "tidegate/internal";
import { createPacedStore } from "tidegate-test-support/flood";
import { test, vi } from "vitest";
import { Counter } from "../../../src/drop-in/counter.ts";
import { createPacedLimiter, range } from "../../coordination/central/paced-limiter.ts";
import { createSetup } from "../contract-setup.ts";

const MAX_QUEUE_MS = 500;
const STORE_CALLS_PER_MS = 1;
const REQUESTS = 300;
const CLIENTS = 100;
/** The status for a client that has disconnected. */
const CLIENT_GONE = 499;

const key = ({ url }: Request) => url;
const respond = () => new Response();

/** Each of these options takes its own path to the store. */
const GUARDS = {
  checks: { policy: "api" },
  "checks without a cost": { policy: "api", cost: 0 },
  lists: { policy: ["api", "all"], key: { api: key, all: key } },
  permits: { policy: "jobs" },
  refunds: { policy: "api", refundWhen: () => false },
};

for (const coordination of ["central", "hybrid"] as const) {
  for (const [name, guard] of Object.entries(GUARDS)) {
    test(`requests queue for half a second, and a batch for longer: ${name}, ${coordination}`, async () => {
      const { limiter, check, events, advanceMs, stopPacing } = createPacedLimiter({
        coordination,
      });
      const handle = withRateLimit(respond, { limiter, key, ...guard });

      // The batch fills the queue before the requests arrive.
      const batch = range(2_000).map((index) => check(`${index}`, "all"));
      let answered = 0;
      for (const index of range(REQUESTS))
        void handle(new Request(`http://shop/${index % CLIENTS}`)).then(() => answered++);
      await advanceMs(MAX_QUEUE_MS + 10, STORE_CALLS_PER_MS);

      assert.equal(answered, REQUESTS);
      assert.ok(events.shed > 0);

      stopPacing();
      assert.ok((await Promise.all(batch)).every(({ source }) => source === "store"));
    });
  }
}

function createFastSharedStore() {
  const { store, stopPacing } = createPacedStore();
  stopPacing();
  return wrapStore(store);
}

test("a drop-in store queues a hit for half a second, but not its refund", async () => {
  const counter = new Counter("host", { store: createFastSharedStore() });
  const add = vi.spyOn(CallQueue.prototype, "add");

  await counter.call("check", ["ada"], { windowMs: 1_000 });
  await counter.call("refund", ["ada"], { windowMs: 1_000 });

  const longestWaits = add.mock.calls.map(
    ([_timeout, _kind, _request, _weight, maxQueueMs]) => maxQueueMs,
  );
  assert.deepEqual(longestWaits, [MAX_QUEUE_MS, undefined]);
  await counter.close();
});

test("a client that does not wait for its response is handled, unless its check queues", async () => {
  vi.useFakeTimers({ toFake: ["Date"], now: 0 });
  const { limiter, store } = createSetup();
  const handle = withRateLimit(respond, {
    limiter,
    policy: ["api", "login"],
    ip: () => "192.0.2.1",
  });

  /** Sends a request whose client has already left, and lets the store take this long for it. */
  const statusAfter = async (ms: number) => {
    const release = store.hold("take");
    const response = handle(new Request("http://shop", { signal: AbortSignal.abort() }));
    await store.untilAsked("take", store.count("take") + 1);
    vi.advanceTimersByTime(ms);
    release();
    return (await response).status;
  };

  assert.equal(await statusAfter(50), 200);
  assert.equal(
    await statusAfter(51),
    CLIENT_GONE,
    "a check that takes over 50 ms counts as queued",
  );
});
