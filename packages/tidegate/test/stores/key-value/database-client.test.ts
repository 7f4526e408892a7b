// An adapter gets a signal for a call that the store gives up, and can report that its database is throttling.

import assert from "node:assert/strict";
import { fixedWindow } from "tidegate";
import type { KeyValueDatabase } from "tidegate/key-value";
import { eventually } from "tidegate-test-support/eventually";
import { createMapDatabase } from "tidegate-test-support/map-database";
import { test } from "vitest";
import { CENTURY, openNode, REQUEST, remainingOf } from "./support.ts";

const POLICY = {
  limits: [fixedWindow({ limit: 100, window: CENTURY })],
  onStoreFailure: "allow",
} as const;
const THROTTLED = new Error("throttled");

/** Returns a database that throttles the next `throttles.get` reads and `throttles.compareAndSet` writes. */
function createThrottling() {
  const map = createMapDatabase();
  const throttles = { get: 0, compareAndSet: 0 };
  const database: KeyValueDatabase = {
    get: (key) => (throttles.get-- > 0 ? Promise.reject(THROTTLED) : map.get(key)),
    compareAndSet: (key, change) =>
      throttles.compareAndSet-- > 0 ? Promise.reject(THROTTLED) : map.compareAndSet(key, change),
    isOverload: (error) => error === THROTTLED,
  };
  return { database, throttles };
}

test("only the signal of a call without an answer aborts", { tags: "long" }, async () => {
  const map = createMapDatabase();
  const signals: AbortSignal[] = [];
  const node = openNode(
    {
      get(key, signal) {
        signals.push(signal!);
        return map.get(key);
      },
      compareAndSet(_key, _change, signal) {
        signals.push(signal!);
        return new Promise(() => {});
      },
    },
    POLICY,
  );

  assert.equal((await node.check(REQUEST)).source, "fail-open");

  const [read, write] = signals;
  await eventually(() => assert.match(write!.reason.message, /no answer within 1000 ms/));
  assert.equal(read!.aborted, false);
});

test("a check waits through throttled reads and writes, and counts once", async () => {
  const { database, throttles } = createThrottling();
  const node = openNode(database, POLICY);
  Object.assign(throttles, { get: 2, compareAndSet: 2 });

  assert.partialDeepStrictEqual(await node.check(REQUEST), { source: "store", remaining: 99 });
  assert.equal(await remainingOf(node), 99);
  assert.deepEqual(node.warnings, []);
});

test("a ping succeeds while writes are throttled", async () => {
  const { database, throttles } = createThrottling();
  throttles.compareAndSet = Number.POSITIVE_INFINITY;

  await assert.doesNotReject(openNode(database, POLICY).ping());
});

for (const operation of ["get", "compareAndSet"] as const) {
  test(`if ${operation}() stays throttled, checks are denied as overload, and cost nothing`, {
    tags: "long",
  }, async () => {
    const { database, throttles } = createThrottling();
    const node = openNode(database, POLICY);
    throttles[operation] = Number.POSITIVE_INFINITY;

    // The later checks queue behind the first, and are still waiting when that ends.
    const checks = [node.check(REQUEST)];
    const secondAt = performance.now() + 1_500;
    await eventually(() => assert.ok(performance.now() > secondAt));
    checks.push(node.check(REQUEST));

    for (const decision of await Promise.all(checks)) {
      assert.partialDeepStrictEqual(decision, { allowed: false, source: "overload" });
    }
    throttles[operation] = 0;
    assert.equal(await remainingOf(node), 100);
    assert.ok(!node.warnings.some(({ code }) => code === "TIDEGATE_STORE_UNAVAILABLE"));
  });
}

test("the store does not close an adapter of the application", async () => {
  const close = () => assert.fail("closed");
  const node = openNode(Object.assign(createMapDatabase(), { close }), POLICY);
  await node.check(REQUEST);

  await assert.doesNotReject(node.close());
});

test("a damaged key does not open the circuit, however often it is read", async () => {
  const map = createMapDatabase();
  const node = openNode(map, POLICY);
  await node.check(REQUEST);
  for (const key of map.entries.keys()) map.entries.set(key, { value: "damaged" });

  for (let count = 0; count < 10; count += 1) await node.peek(REQUEST);

  assert.ok(!node.warnings.some(({ code }) => code === "TIDEGATE_STORE_UNAVAILABLE"));
  assert.equal((await node.check({ policy: "api", key: "bob" })).source, "store");
});

test("a charge counts once if a shedding database does not confirm it", {
  tags: "long",
}, async () => {
  const map = createMapDatabase();
  const database = {
    isShedding: true,
    get: (key: string) => map.get(key),
    async compareAndSet(...change: Parameters<KeyValueDatabase["compareAndSet"]>) {
      const written = await map.compareAndSet(...change);
      return database.isShedding ? new Promise<never>(() => {}) : written;
    },
  };
  const node = openNode(database, { ...POLICY, onStoreFailure: "local" });

  await node.check({ ...REQUEST, cost: 7 }, { chargeDenied: true });
  database.isShedding = false;

  const usage = await eventually(() => node.usage(REQUEST));
  assert.equal(usage.limits[0]!.used, 7);
});
