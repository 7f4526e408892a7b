// A bundler may put several copies of the library into one process, each with its own classes. So an application passes
// a store or gossip to a limiter as a handle, an opaque object that every copy of the same protocol version can open.
// Here `copy` is such a second copy, and its limiters get the stores of the first.

import assert from "node:assert/strict";
import { createLimiter, fixedWindow, manualClock, memoryStore, TidegateError } from "tidegate";
import { gossip } from "tidegate/gossip";
import { InMemory, wrapStore } from "tidegate/internal";
import { asShared, type StandIn } from "tidegate-test-support/stores";
import { test } from "vitest";
import { sharedByCopies } from "../../src/platform/shared-by-copies.ts";
import { SPLIT_AGAIN } from "../../src/ports/store.ts";
import { bareStore } from "../support/bare-store.ts";
import { createFaultyStore } from "../support/faulty-store.ts";
import { createManualClock } from "../support/manual-clock.ts";
import { createManualTimer } from "../support/manual-timer.ts";
import { importCopy } from "../support/second-copy.ts";
import { createSharedStore } from "../support/shared-store.ts";

const copy: typeof import("tidegate") = await importCopy("index.ts");

const policies = { api: { limits: [fixedWindow({ limit: 10, window: "1h" })] } };
const ann = { policy: "api", key: "ann" } as const;

function createOptions() {
  const clock = createManualClock();
  const timer = createManualTimer(clock);
  return { policies, clock, telemetry: { onWarning() {} }, internal: { timer } };
}

for (const coordination of ["local", "central", "hybrid"] as const) {
  test(`${coordination}: two copies of the library share the counts of a store`, async () => {
    assert.notEqual(copy.createLimiter, createLimiter);
    const options = createOptions();
    const { clock } = options;
    const store =
      coordination === "local" ? memoryStore({ clock }) : wrapStore(createSharedStore(clock));
    const limiterOfCopy = copy.createLimiter({ ...options, store, coordination });

    await limiterOfCopy.check([ann, { ...ann, key: "bob" }]);
    await limiterOfCopy.settle(await limiterOfCopy.reserve({ ...ann, cost: 5 }), 2);
    await limiterOfCopy.close();

    const { limits } = await createLimiter({ ...options, store }).usage(ann);
    assert.equal(limits[0]!.used, 1 + 2, "the check and the settled reservation");
    assert.equal(limits[0]!.held, 0);
  });
}

test("the shared values of an earlier version in the process are left alone", (context) => {
  // Copies share values through global symbols. This one lacks the version that the present names contain.
  const earlier = Symbol.for("tidegate.example");
  Reflect.set(globalThis, earlier, "another shape");
  context.onTestFinished(() => {
    Reflect.deleteProperty(globalThis, earlier);
  });

  const value = sharedByCopies("example", () => "this shape");

  assert.equal(value, "this shape");
});

test("a limiter recognises the outage of another copy's store, and sends its settlement again", async () => {
  const options = createOptions();
  const store = createFaultyStore(options.clock);
  const limiter = copy.createLimiter({ ...options, store: wrapStore(store) });
  const reservation = await limiter.reserve({ ...ann, cost: 5 });

  store.set("down");
  assert.equal((await limiter.settle(reservation, 2)).pending, true);
  await assert.rejects(limiter.usage(ann), (error) => error instanceof copy.TidegateError);

  store.set("up");
  // Long enough for the circuit to close, and for the settlement of 2 units to be sent again.
  await options.internal.timer.advanceMs(20_000);
  assert.equal((await limiter.peek(ann)).remaining, 8);
});

test("a limiter splits a list again if another copy's store has found its shards", async () => {
  const memory = new InMemory({ clock: manualClock() });
  // The store learns of its shards during the first command, and asks the limiter to split the list by them.
  let hasShards = false;
  const store: StandIn = {
    ...bareStore(memory),
    split: (parts) => (hasShards ? parts.map((part) => [part]) : [parts]),
    async run(command) {
      if (hasShards) return memory.run(command);
      hasShards = true;
      throw SPLIT_AGAIN;
    },
  };
  const limiter = copy.createLimiter({ ...createOptions(), store: wrapStore(asShared(store)) });
  assert.equal((await limiter.check([ann, { ...ann, key: "bob" }])).remaining, 9);
});

test("a limiter can use the gossip of another copy", async () => {
  const transport = { address: "a", open() {}, send() {}, members: () => [], close() {} };
  const options = { ...createOptions(), gossip: gossip({ transport, secret: false }) };
  const limiter = copy.createLimiter({ ...options, coordination: "gossip" });
  await options.internal.timer.advanceMs(5_000);
  assert.equal((await limiter.check(ann)).remaining, 9);
});

test("a subclass of TidegateError has only its own instances", () => {
  class Special extends TidegateError {}
  assert.ok(new Special("LIMITER_CLOSED", "") instanceof Special);
  assert.ok(!(new TidegateError("LIMITER_CLOSED", "") instanceof Special));
  for (const value of [new Error(), null, "text"] as unknown[]) {
    assert.ok(!(value instanceof TidegateError));
  }
});

test("a store of another version is rejected, and so is anything that is no handle", () => {
  const create = (store: unknown) => () => createLimiter({ policies, store: store as never });
  assert.throws(
    create({ "~store": { version: 99 } }),
    /store comes from a different version.*npm ls/,
  );
  for (const store of [new InMemory(), null, "redis://127.0.0.1"]) {
    assert.throws(create(store), /store must be a store made by a function such as redisStore/);
  }
});
