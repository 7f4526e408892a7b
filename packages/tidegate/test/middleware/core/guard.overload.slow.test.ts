// Requests in front of a store that answers far fewer calls than arrive.

import assert from "node:assert/strict";
import { withRateLimit } from "tidegate/fetch";
import { CallQueue, wrapStore } from "tidegate/internal";
import { createPacedStore } from "tidegate-test-support/flood";
import { test, vi } from "vitest";
import { Counter } from "../../../src/drop-in/counter.ts";
import { createPacedLimiter, range } from "../../coordination/central/paced-limiter.ts";
import { createSetup } from "../contract-setup.ts";

const key = ({ url }: Request) => url;
const respond = () => new Response();

const COORDINATIONS = {
  central: {},
  hybrid: { coordination: "hybrid" },
} as const;

const GUARDS = {
  checks: { policy: "api" },
  "checks without a cost": { policy: "api", cost: 0 },
  lists: { policy: ["api", "all"], key: { api: key, all: key } },
  permits: { policy: "jobs" },
  refunds: { policy: "api", refundWhen: () => false },
};

for (const [coordination, options] of Object.entries(COORDINATIONS)) {
  for (const [name, guard] of Object.entries(GUARDS)) {
    test(`requests queue for half a second, and a batch for longer: ${name}, ${coordination}`, async () => {
      const { limiter, check, events, advanceMs, stopPacing } = createPacedLimiter(options);
      const handle = withRateLimit(respond, { limiter, key, ...guard });

      const batch = range(2_000).map((at) => check(`${at}`, "all"));
      let answered = 0;
      for (const at of range(300))
        void handle(new Request(`http://shop/${at % 100}`)).then(() => answered++);
      await advanceMs(510, 1);

      assert.equal(answered, 300);
      assert.ok(events.shed > 0);

      stopPacing();
      assert.ok((await Promise.all(batch)).every(({ source }) => source === "store"));
    });
  }
}

test("a drop-in store queues a hit for half a second, but not its refund", async () => {
  const { store, stopPacing } = createPacedStore();

  stopPacing();
  const counter = new Counter("host", { store: wrapStore(store) });
  const add = vi.spyOn(CallQueue.prototype, "add");

  await counter.call("check", ["ada"], { windowMs: 1_000 });
  await counter.call("refund", ["ada"], { windowMs: 1_000 });

  // The last argument of `add` is the longest time in the queue.
  const maxQueueMs = add.mock.calls.map((call) => call[4]);
  assert.deepEqual(maxQueueMs, [500, undefined]);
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
  const statusAfter = async (ms: number) => {
    const release = store.hold("take");
    const response = handle(new Request("http://shop", { signal: AbortSignal.abort() }));
    await store.untilAsked("take", store.count("take") + 1);
    vi.advanceTimersByTime(ms);
    release();
    return (await response).status;
  };

  assert.equal(await statusAfter(50), 200);
  assert.equal(await statusAfter(51), 499, "a check that takes over 50 ms counts as queued");
});
