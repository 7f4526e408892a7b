// A timeout bounds the silence of the database, so a check may take longer if answers keep coming. If every round trip
// exceeds the timeout, the store must warn, whether its checks then wait or time out. The time is virtual.

import assert from "node:assert/strict";
import { createLimiter, type Decision, fixedWindow } from "tidegate";
import { type KeyValueDatabase, keyValueStore } from "tidegate/key-value";
import { createMapDatabase } from "tidegate-test-support/map-database";
import { beforeEach, onTestFinished, test, vi } from "vitest";
import { systemTimer } from "../../../src/runtime/system.ts";

const TIMEOUT_MS = 30;

const delay = (ms: number) => new Promise<void>((resolve) => systemTimer.after(ms, resolve));

beforeEach(() => {
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "setImmediate", "Date"] });
});

/** Moves the clock on without running any timer, as if the process had been blocked. */
function stall(ms: number): void {
  vi.setSystemTime(Date.now() + ms);
}

/** Opens a limiter, and lets its first check connect. */
async function openNode(database: KeyValueDatabase) {
  const warnings: string[] = [];
  const limits = [fixedWindow({ limit: 100_000, window: "1d" })];
  const limiter = createLimiter({
    store: keyValueStore(database),
    policies: { api: { limits, timeout: TIMEOUT_MS, onStoreFailure: "deny" } },
    telemetry: { onWarning: ({ code }) => warnings.push(code) },
  });
  onTestFinished(async () => {
    await Promise.all([limiter.close(), vi.advanceTimersByTimeAsync(1_000)]);
  });

  const check = (key: string) => limiter.check({ policy: "api", key });
  await Promise.all([check("first"), vi.advanceTimersByTimeAsync(200)]);
  return { limiter, check, warnings };
}

test.for([
  { traffic: "one check after another", everyMs: 60, keys: 1_000, source: "fail-closed" },
  { traffic: "overlapping checks of one key", everyMs: 20, keys: 1, source: "fail-closed" },
  // The database is never silent, so this could as well be a flood through a small pool.
  { traffic: "overlapping checks of many keys", everyMs: 20, keys: 1_000, source: "store" },
])("after a stall, a slow database is reported: $traffic", async (load) => {
  let oneWayMs = 1;
  const node = await openNode(createMapDatabase(() => delay(oneWayMs)));
  oneWayMs = 25;

  const checks = [node.check("0")];
  stall(TIMEOUT_MS / 3);
  for (let elapsedMs = 0; elapsedMs < 3_000; elapsedMs += load.everyMs) {
    await vi.advanceTimersByTimeAsync(load.everyMs);
    checks.push(node.check(`${checks.length % load.keys}`));
  }
  await vi.advanceTimersByTimeAsync(200);

  const afterHalfASecond = (await Promise.all(checks)).slice(Math.ceil(500 / load.everyMs));
  assert.deepEqual(sourcesOf(afterHalfASecond), [load.source]);
  assert.ok(node.warnings.includes("TIDEGATE_STORE_SLOW"), `${node.warnings}`);
});

test("a burst whose write ends after the timeout is denied, and not charged", async () => {
  let oneWayMs = 1;
  const node = await openNode(createMapDatabase(() => delay(oneWayMs)));
  oneWayMs = 18;

  const checks = Array.from({ length: 200 }, () => node.check("ann"));
  await vi.advanceTimersByTimeAsync(100);
  oneWayMs = 1;
  await vi.advanceTimersByTimeAsync(2_000);

  assert.deepEqual(sourcesOf(await Promise.all(checks)), ["fail-closed"]);
  const usage = node.limiter.usage({ policy: "api", key: "ann" });
  await vi.advanceTimersByTimeAsync(100);
  assert.equal((await usage).limits[0]!.used, 0);
});

test("checks with ids are decided by a database whose round trip takes most of the timeout", async () => {
  const { limiter } = await openNode(createMapDatabase(() => delay(9)));

  // From about the tenth id on, a check needs three or four round trips.
  for (let id = 0; id < 12; id += 1) {
    const check = limiter.check({ policy: "api", key: "ann" }, { id: `${id}` });
    await vi.advanceTimersByTimeAsync(200);
    assert.equal((await check).source, "store");
  }
});

test.for([
  { callerCount: 20, turns: 1, warnings: [] },
  { callerCount: 50, turns: 1, warnings: [] },
  // These floods last for over a second, in which every round trip exceeds the timeout.
  { callerCount: 40, turns: 8, warnings: ["TIDEGATE_STORE_SLOW"] },
  { callerCount: 20, turns: 15, warnings: ["TIDEGATE_STORE_SLOW"] },
  { callerCount: 8, turns: 30, warnings: ["TIDEGATE_STORE_SLOW"] },
])(
  "a small pool that keeps answering is no outage: $callerCount callers with $turns checks each",
  async ({ callerCount, turns, warnings }) => {
    const database = createMapDatabase();
    let connection = Promise.resolve();
    const inTurn = <Result>(operation: () => Promise<Result>) => {
      connection = connection.then(() => delay(5));
      return connection.then(operation);
    };
    const node = await openNode({
      get: (key) => inTurn(() => database.get(key)),
      compareAndSet: (key, change) => inTurn(() => database.compareAndSet(key, change)),
    });

    const decisions: Decision[] = [];
    const callers = Array.from({ length: callerCount }, async (_, caller) => {
      for (let turn = 0; turn < turns; turn += 1)
        decisions.push(await node.check(`${caller} ${turn}`));
    });
    await Promise.all([...callers, vi.advanceTimersByTimeAsync(3_000)]);

    assert.deepEqual(sourcesOf(decisions), ["store"]);
    assert.deepEqual(node.warnings, warnings);
  },
);

function sourcesOf(decisions: readonly Decision[]): string[] {
  return [...new Set(decisions.map(({ source }) => source))];
}
