// Processes that compete for one key all get their turn, however distant they are. The time is virtual and the chances
// are seeded, so each run is the same.
// Needs its own process: it replaces the timers.

import assert from "node:assert/strict";
import { fixedWindow, type Limiter } from "tidegate";
import { withRateLimit } from "tidegate/fetch";
import type { KeyValueDatabase } from "tidegate/key-value";
import { createMapDatabase } from "tidegate-test-support/map-database";
import { createSeededRandom } from "tidegate-test-support/seeded-random";
import { beforeEach, test, vi } from "vitest";
import { systemRandom, systemTimer } from "../../../src/runtime/system.ts";
import { toDatabaseKey } from "../../../src/stores/key-value/stored-value.ts";
import { settled } from "../../support/manual-timer.ts";
import { CENTURY, openNode, REQUEST, remainingOf } from "./support.ts";

const LIMIT = 100_000;
const policy = { limits: [fixedWindow({ limit: LIMIT, window: CENTURY })], timeout: "250ms" };
const GATE_KEY = toDatabaseKey(`gate:${toDatabaseKey("k:api:ann")}`);

const delay = (ms: number) => new Promise<void>((resolve) => systemTimer.after(ms, resolve));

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
function openAt(
  database: KeyValueDatabase,
  roundTripMs: number,
  timeout = policy.timeout,
): Limiter {
  const travel = () => delay(Math.round((roundTripMs / 2) * (0.75 + systemRandom.next() / 2)));
  const roundTrip = <Result>(operation: () => Promise<Result>) =>
    travel().then(operation).finally(travel);

  const distant: KeyValueDatabase = {
    get: (key) => roundTrip(() => database.get(key)),
    compareAndSet: (key, change) => roundTrip(() => database.compareAndSet(key, change)),
  };
  return openNode(distant, { ...policy, timeout });
}

/** Checks the key without a pause, for longer than a check may wait. Returns the source of each decision. */
async function keepChecking(node: Limiter): Promise<string[]> {
  const endsAt = Date.now() + 6_000;
  const sources: string[] = [];
  while (Date.now() < endsAt) sources.push((await node.check(REQUEST)).source);
  return sources;
}

/** Returns a function that sends a request through a middleware, and returns the status. */
function serve(limiter: Limiter): () => Promise<number> {
  const handle = withRateLimit(() => new Response(), { limiter, policy: "api", key: () => "ann" });
  return async () => (await handle(new Request("http://localhost/"))).status;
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

test("near processes with quick writes let the requests of a distant one through a middleware", async () => {
  const database = createMapDatabase();
  const near = Array.from({ length: 3 }, () => openNode(database, policy));
  const senders = [...near, openAt(database, 12)].map(serve);

  const requests = Array.from({ length: 600 }, (_, index) =>
    delay(5 * index).then(senders[index % senders.length]),
  );

  assert.deepEqual(new Set(await finish(Promise.all(requests))), new Set([200]));
});

test("a process that keeps the gate closed and never wins delays the others, but denies them nothing", async () => {
  const database = createMapDatabase();
  const compareAndSet: KeyValueDatabase["compareAndSet"] = async (key, change) => {
    // Stands for a process of Tidegate 0.1, which ignores the gate, and is always first.
    if (key !== GATE_KEY) await openNode(database, policy).check(REQUEST);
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

test("a key that is only read any more needs no reads of its gate", async () => {
  const database = createMapDatabase();
  const node = openAt(database, 80);
  await finish(node.check(REQUEST));
  await finish(node.check(REQUEST));
  await finish(delay(2_000));

  const { reads } = database.counts;
  await finish(node.peek(REQUEST));

  assert.equal(database.counts.reads, reads + 1);
});

test.for(["get", "compareAndSet"] as const)(
  "a gate whose %s hangs does not fail the checks of its key",
  async (operation) => {
    const database = createMapDatabase();
    let hangingCalls = 0;
    const hangAtGate = (key: string, change: never) => {
      if (key !== GATE_KEY) return database[operation](key, change);
      hangingCalls += 1;
      return new Promise(() => {});
    };
    const nodes = times(4, 10).map((ms) => openAt({ ...database, [operation]: hangAtGate }, ms));

    const sources = (await finish(Promise.all(nodes.map(keepChecking)))).flat();

    assert.ok(hangingCalls > 0);
    assert.deepEqual(new Set(sources), new Set(["store"]));
    assert.equal(await finish(remainingOf(nodes[0]!)), LIMIT - sources.length);
  },
);

test("the gate works with a driver that returns digits as a number", async () => {
  const database = createMapDatabase();
  const get = async (key: string) => {
    const entry = await database.get(key);
    return entry && { value: (Number(entry.value) || entry.value) as string };
  };
  const nodes = [8, 40].map((ms) => openAt({ ...database, get }, ms));

  const sources = (await finish(Promise.all(nodes.map(keepChecking)))).flat();

  assert.deepEqual(new Set(sources), new Set(["store"]));
});

test("a request that a middleware denies as overload costs nothing", async () => {
  const database = createMapDatabase();
  const nodes = times(16, 40).map((ms) => openAt(database, ms));
  const senders = nodes.map(serve);

  const requests = Array.from({ length: 320 }, (_, index) =>
    delay(10 * index).then(senders[index % senders.length]),
  );
  const statuses = await finish(Promise.all(requests));
  await finish(delay(1_000));

  const served = statuses.filter((status) => status === 200).length;
  assert.ok(statuses.includes(503), "the load is too low");
  assert.equal(await finish(remainingOf(nodes[0]!)), LIMIT - served);
});

test.for([
  { roundTripMs: 200, timeout: "250ms" },
  { roundTripMs: 400, timeout: "1s" },
])(
  "a middleware serves a lone request at a round trip of $roundTripMs ms",
  async ({ roundTripMs, timeout }) => {
    const send = serve(openAt(createMapDatabase(), roundTripMs, timeout));

    for (let round = 0; round < 10; round += 1) assert.equal(await finish(send()), 200);
  },
);
