// Processes that compete for one key all get their turn, however distant they are. The time is virtual and the chances
// are seeded, so each run is the same.

import assert from "node:assert/strict";
import { fixedWindow, type Limiter } from "tidegate";
import type { KeyValueDatabase } from "tidegate/key-value";
import { createMapDatabase } from "tidegate-test-support/map-database";
import { createSeededRandom } from "tidegate-test-support/seeded-random";
import { beforeEach, test, vi } from "vitest";
import { systemRandom, systemTimer } from "../../../src/runtime/system.ts";
import { settled } from "../../support/manual-timer.ts";
import { CENTURY, openNode, REQUEST, remainingOf } from "./support.ts";

const LIMIT = 100_000;
const policy = { limits: [fixedWindow({ limit: LIMIT, window: CENTURY })], timeout: "250ms" };

beforeEach(() => {
  const random = vi.spyOn(systemRandom, "next").mockImplementation(createSeededRandom(1).next);
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "Date", "performance"] });
  return () => {
    vi.useRealTimers();
    random.mockRestore();
  };
});

/** Advances the time until the work is done. */
async function finish<Result>(work: Promise<Result>): Promise<Result> {
  let isDone = false;
  const result = work.finally(() => {
    isDone = true;
  });
  result.catch(() => {});

  while (!isDone) {
    // A call needs two ticks to reach the database.
    await settled();
    await settled();
    vi.advanceTimersToNextTimer();
  }
  return result;
}

/** Opens a process whose round trips take this long, give or take a quarter. */
function openAt(database: KeyValueDatabase, roundTripMs: number): Limiter {
  const travel = () => {
    const ms = Math.round((roundTripMs / 2) * (0.75 + systemRandom.next() / 2));
    return new Promise<void>((resolve) => systemTimer.after(ms, resolve));
  };
  const roundTrip = <Result>(operation: () => Promise<Result>) =>
    travel().then(operation).finally(travel);

  const distant: KeyValueDatabase = {
    get: (key) => roundTrip(() => database.get(key)),
    compareAndSet: (key, change) => roundTrip(() => database.compareAndSet(key, change)),
  };
  return openNode(distant, policy);
}

/** Checks the key without a pause, for longer than a check may wait. Returns the source of each decision. */
async function keepChecking(node: Limiter): Promise<string[]> {
  const endsAt = Date.now() + 6_000;
  const sources: string[] = [];
  while (Date.now() < endsAt) sources.push((await node.check(REQUEST)).source);
  return sources;
}

const times = (count: number, roundTripMs: number): number[] => Array(count).fill(roundTripMs);

test.for([
  { name: "one near process and a distant one", roundTrips: [8, 40] },
  { name: "three near processes and a distant one", roundTrips: [8, 8, 8, 40] },
  {
    name: "twelve near processes and four distant",
    roundTrips: [...times(12, 10), ...times(4, 40)],
  },
  { name: "sixteen distant processes", roundTrips: times(16, 60) },
])("no check within the limit is denied, and each counts once: $name", async ({ roundTrips }) => {
  const database = createMapDatabase();
  const nodes = roundTrips.map((ms) => openAt(database, ms));

  const sources = (await finish(Promise.all(nodes.map(keepChecking)))).flat();

  assert.deepEqual(new Set(sources), new Set(["store"]));
  assert.equal(await finish(remainingOf(nodes[0]!)), LIMIT - sources.length);
});

test("a process that keeps the gate closed and never wins delays the others, but denies them nothing", async () => {
  const database = createMapDatabase();
  const isCount = (value: string) => value.includes("\t");
  const compareAndSet: KeyValueDatabase["compareAndSet"] = async (key, change) => {
    // Stands for a process of Tidegate 0.1, which ignores the gate, and is always first.
    if (isCount(change.value)) await openNode(database, policy).check(REQUEST);
    return database.compareAndSet(key, change);
  };
  const nodes = [openAt({ get: database.get, compareAndSet }, 40), openAt(database, 4)];

  const [ofLoser, ofOther] = await finish(Promise.all(nodes.map(keepChecking)));

  assert.equal(ofLoser![0], "overload");
  assert.deepEqual(new Set(ofOther), new Set(["store"]));
});

test("a lone process reads the gate of a busy key ten times a second at most, and never writes it", async () => {
  const database = createMapDatabase();

  const sources = await finish(keepChecking(openAt(database, 8)));

  assert.equal(database.entries.size, 1);
  assert.ok(database.counts.reads <= sources.length + 60, `${database.counts.reads} reads`);
});
