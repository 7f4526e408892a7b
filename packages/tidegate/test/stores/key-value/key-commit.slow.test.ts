// Several processes write one key: they count exactly, also if a driver repeats its writes.

import assert from "node:assert/strict";
import { createLimiter, fixedWindow, slidingLog } from "tidegate";
import { type KeyValueDatabase, keyValueStore } from "tidegate/key-value";
import { eventually } from "tidegate-test-support/eventually";
import { createMapDatabase } from "tidegate-test-support/map-database";
import { extendTimeouts } from "tidegate-test-support/timeouts";
import { beforeAll, test, vi } from "vitest";
import { settled } from "../../support/manual-timer.ts";
import { CENTURY, openNode, REQUEST, remainingOf } from "./support.ts";

beforeAll(extendTimeouts);

const limits = [fixedWindow({ limit: 1_000, window: CENTURY })];

for (const limit of [limits[0]!, slidingLog({ limit: 1_000, window: "1d" })]) {
  test(`four processes allow exactly 1,000 of 1,600 under a ${limit.algorithm}`, async () => {
    const database = createMapDatabase(settled);
    const nodes = Array.from({ length: 4 }, () => openNode(database, { limits: [limit] }));

    const answers: string[] = [];
    const callers = nodes.flatMap((node) =>
      Array.from({ length: 8 }, async () => {
        for (let count = 0; count < 50; count += 1) {
          const { source, allowed } = await node.check(REQUEST);
          answers.push(`${source} ${allowed}`);
        }
      }),
    );
    await Promise.all(callers);

    assert.equal(answers.filter((answer) => answer === "store true").length, 1_000);
    assert.equal(answers.filter((answer) => answer === "store false").length, 600);
    assert.ok(database.counts.refusals > 0, "the processes have competed");
  });
}

test("concurrent checks of a key share one read and one write", async () => {
  const database = createMapDatabase();
  const node = openNode(database, { limits });

  await Promise.all(Array.from({ length: 64 }, () => node.check(REQUEST)));

  assert.partialDeepStrictEqual(database.counts, { reads: 1, writes: 1 });
});

test("a peek and a denied check write nothing", async () => {
  const database = createMapDatabase();
  const node = openNode(database, { limits });
  await node.check({ ...REQUEST, cost: 1_000 });

  await node.peek(REQUEST);
  await node.usage(REQUEST);
  assert.equal((await node.check(REQUEST)).allowed, false);

  assert.equal(database.counts.writes, 1);
});

test("a lone process saves its reads, and stops guessing when others write its keys", async () => {
  const database = createMapDatabase();
  const [first, second] = [openNode(database, { limits }), openNode(database, { limits })];
  const checkAll = async (node: typeof first) => {
    for (let key = 0; key < 100; key += 1) await node.check({ policy: "api", key: `${key}` });
  };

  await checkAll(first);
  assert.equal(database.counts.writes, 100);
  assert.ok(database.counts.reads < 10, `${database.counts.reads} reads`);

  await checkAll(second);
  await checkAll(first);
  assert.equal(database.counts.writes, 300);
  assert.ok(database.counts.refusals < 10, `${database.counts.refusals} wrong guesses`);
});

test("a write that the driver repeats counts once, however often others write in between", async () => {
  const database = createMapDatabase();
  const other = openNode(database, { limits });
  const repeating: KeyValueDatabase = {
    get: database.get,
    async compareAndSet(key, change) {
      await database.compareAndSet(key, change);
      // The answer is lost, and the driver waits before it sends the write again.
      for (let count = 0; count < 50; count += 1) await other.check(REQUEST);
      return database.compareAndSet(key, change);
    },
  };
  const node = openNode(repeating, { limits });

  for (let count = 0; count < 4; count += 1) {
    assert.partialDeepStrictEqual(await node.check(REQUEST), { allowed: true, source: "store" });
  }

  assert.equal(await remainingOf(other), 1_000 - 4 * 51);
});

test("a conflict is resolved under fake timers too", async ({ onTestFinished }) => {
  const database = createMapDatabase(settled);
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "Date", "performance"] });
  onTestFinished(() => void vi.useRealTimers());
  const nodes = [openNode(database, { limits }), openNode(database, { limits })];

  const decisions = await Promise.all(nodes.map((node) => node.check(REQUEST)));

  assert.deepEqual(decisions.map(({ remaining }) => remaining).sort(), [998, 999]);
});

test("a read that fails gets a second try", async () => {
  const database = createMapDatabase();
  let isDead = true;
  const get = (key: string) => {
    if (!isDead) return database.get(key);
    isDead = false;
    throw new Error("the connection was closed");
  };

  const decision = await openNode({ ...database, get }, { limits }).check(REQUEST);

  assert.equal(decision.source, "store");
});

test("a check whose read is answered after its timeout is not charged", async () => {
  const database = createMapDatabase();
  const release = Promise.withResolvers<void>();
  let isStalled = false;
  const get = async (key: string) => {
    if (isStalled) await release.promise;
    return database.get(key);
  };
  // An adapter that returns only true makes each check begin with a read.
  const compareAndSet: KeyValueDatabase["compareAndSet"] = async (key, change) =>
    Boolean(await database.compareAndSet(key, change));
  // Extended, this timeout lasts 30 ms.
  const node = openNode({ get, compareAndSet }, { limits, timeout: "1ms" });
  await eventually(async () => assert.equal((await node.check(REQUEST)).source, "store"));
  const observer = openNode(database, { limits });
  const remaining = await remainingOf(observer);

  isStalled = true;
  assert.equal((await node.check(REQUEST)).source, "fail-closed");
  // The store starts its own clock for the call a moment after the limiter does.
  const timedOutAt = performance.now();
  await eventually(() => assert.ok(performance.now() > timedOutAt + 30));
  release.resolve();
  await node.close();

  assert.equal(await remainingOf(observer), remaining);
});

test("close() waits for the writes in flight, and for the units that hybrid still owes", async () => {
  const database = createMapDatabase(settled);
  const limiter = createLimiter({
    store: keyValueStore(database),
    policies: { api: { limits, coordination: "hybrid", timeout: "1s" } },
  });
  let used = 0;
  await eventually(async () => {
    used += 1;
    assert.equal((await limiter.check(REQUEST)).source, "credit");
  });

  await limiter.close();

  const callsAtClose = { ...database.counts };
  for (let tick = 0; tick < 20; tick += 1) await settled();
  assert.deepEqual(database.counts, callsAtClose);
  assert.equal(await remainingOf(openNode(database, { limits })), 1_000 - used);
});
