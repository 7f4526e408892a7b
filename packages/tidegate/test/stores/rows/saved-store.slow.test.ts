// A SavedStore is a memory store that writes its keys as pages of text: snapshot() gives all keys, and changes() those
// that have changed since the last save. A new store that reads these pages must decide like one that has never
// stopped. Unless a test passes other limits, each key gets 2 units in an hour.

import assert from "node:assert/strict";
import {
  type Clock,
  calendarWindow,
  concurrency,
  createLimiter,
  fixedWindow,
  type Limit,
  leakyBucket,
  manualClock,
  slidingLog,
  tokenBucket,
} from "tidegate";
import { InMemory, wrapStore } from "tidegate/internal";
import { SavedStore } from "tidegate/internal/service";
import { EdgeFinder, withSomeEdges } from "tidegate-test-support/edges";
import { fc } from "tidegate-test-support/fast-check";
import {
  ALGORITHMS,
  BUSY_REFUNDS,
  CHANGING_LIMITS,
  type History,
  historyArbitrary,
} from "tidegate-test-support/histories";
import { Side } from "tidegate-test-support/history-side";
import { answerOf, asksOf, peeksAfter, START_US } from "tidegate-test-support/hold-equal";
import { withLists } from "tidegate-test-support/list-histories";
import { MOVING_PERIODS } from "tidegate-test-support/moving-histories";
import { chance, createSeededRandom } from "tidegate-test-support/seeded-random";
import { sized } from "tidegate-test-support/size";
import { test } from "vitest";
import { createPolicy } from "../../../src/policy/policy.ts";
import { shareOfPolicy } from "../../../src/policy/shares/node-share.ts";
import type { InMemoryOptions } from "../../../src/stores/memory/memory-store.ts";
import { readLimits, writeLimits } from "../../../src/stores/rows/limit-format.ts";
import { createServerClock } from "../../support/manual-clock.ts";

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;

/** A store with its saved pages. `store` forwards to the present `saved`, so a limiter on it outlasts a restart. */
class RestartableStore {
  saved: SavedStore;
  pages: string[] = [];
  readonly store = new Proxy({} as SavedStore, {
    get: (_, name: keyof SavedStore) => {
      const member = this.saved[name];
      return typeof member === "function" ? member.bind(this.saved) : member;
    },
  });
  readonly #options: InMemoryOptions;

  constructor(options: InMemoryOptions) {
    this.#options = options;
    this.saved = new SavedStore(options);
  }

  /** Forgets the changes so far without saving them. */
  discardChanges(): void {
    Array.from(this.saved.changes());
  }

  /** Adds the changes to the pages, or replaces the pages by a snapshot. Then loads a new store from them. */
  restart(from: "changes" | "snapshot" = "changes"): void {
    if (from === "snapshot") this.pages = [...this.saved.snapshot()];
    else this.pages.push(...this.saved.changes());
    this.saved = new SavedStore(this.#options);
    const reader = this.saved.reader();
    for (const page of this.pages) reader.read(page);
  }
}

/** Runs a history on a store that keeps running, and on one that restarts after two of every three steps. */
async function compareWithSteadyStore(history: History): Promise<void> {
  const clock = createServerClock(START_US);
  const kept = new InMemory({ clock, sweepSlots: 0 });
  const restartable = new RestartableStore({ clock, sweepSlots: 0 });
  const steady = new Side(history, clock, () => kept);
  const restarted = new Side(history, clock, () => restartable.store);
  const edges = new EdgeFinder(history, kept, clock);

  for (const [index, drawn] of history.steps.entries()) {
    const step = edges.goTo(drawn);
    if (step.act === "restart") continue;
    for (const ask of [...asksOf(step, index), ...peeksAfter(step)]) {
      const actual = await answerOf(ask, restarted);
      assert.deepEqual(actual, await answerOf(ask, steady), `step ${index}, ${step.act}`);
    }

    // One restart in seven is from a snapshot, so that long runs of changes occur too.
    const source = index % 7 === 5 ? "snapshot" : "changes";
    if (index % 3 > 0) restartable.restart(source);
  }
  await Promise.all([steady.close(), restarted.close()]);
}

for (const [name, histories] of [
  ...ALGORITHMS.map(
    (algorithm) => [algorithm, withLists(historyArbitrary(algorithm, true))] as const,
  ),
  ["refunds", BUSY_REFUNDS],
  ["changing limits", withLists(CHANGING_LIMITS)],
  ["moving periods", MOVING_PERIODS],
] as const) {
  test(`restarts change no answer of random histories: ${name}`, () =>
    fc.assert(fc.property(withSomeEdges(histories), compareWithSteadyStore), {
      numRuns: sized(100, 10),
    }));
}

test("the text of limits gives the same limits again, also those of a region", () => {
  const limits: Limit[] = [
    tokenBucket({ capacity: 10, refill: "3/s", name: "burst", soft: true }),
    leakyBucket({ rate: "7/h", queue: 4 }),
    fixedWindow({ limit: 5, window: "1m", start: "first-request" }),
    calendarWindow({ limit: 9, per: "month", startsOn: 15, timeZone: "UTC+05:30" }),
    calendarWindow({ limit: 9, per: "day", startsAt: "14:30:05", keepPrevious: true }),
    calendarWindow({ limit: 9, per: "year", startsOn: "04-01", timeZone: "America/Sao_Paulo" }),
    calendarWindow({ limit: 9, per: "day", name: "day" }),
    concurrency({ limit: 1, ttl: "10s" }),
  ];
  const policy = createPolicy("api", { limits });
  const regionalShare = shareOfPolicy(policy, 3);
  for (const { limits: original } of [policy, regionalShare]) {
    assert.equal(JSON.stringify(readLimits(writeLimits(original))), JSON.stringify(original));
  }
});

const HOURLY = { api: { limits: [fixedWindow({ limit: 2, window: "1h" })] } };

/** Creates a limiter on a store that can restart. */
function open(options: InMemoryOptions & { clock: Clock }, limits = HOURLY.api.limits as Limit[]) {
  const restartable = new RestartableStore(options);
  const { store } = restartable;
  const limiter = createLimiter({
    policies: { api: { limits } },
    store: wrapStore(store),
    clock: options.clock,
  });
  const take = (key: string, cost = 1) => limiter.checkNow({ policy: "api", key, cost })!;
  const remainingOf = (key: string) => take(key, 0).remaining;
  return { restartable, limiter, take, remainingOf };
}

test("keys may change, come and go between the pages of a snapshot", async () => {
  const { restartable, limiter, take, remainingOf } = open({ clock: manualClock() });
  for (let key = 0; key < 3_000; key += 1) take(`${key}`);
  const { saved, pages } = restartable;
  restartable.discardChanges();

  // After each page, change keys near both ends: some that the snapshot has passed, and some that it has yet to reach.
  let round = 0;
  for (const page of saved.snapshot()) {
    pages.push(page);
    round += 1;
    for (const key of [round, 2_990 + round]) take(`${key}`);
    for (const key of [100 + round, 2_900 + round])
      await limiter.reset({ policy: "api", key: `${key}` });
    // More new keys than a page has.
    for (let key = 0; key < 1_500; key += 1) take(`${round}:${key}`);
    pages.push(...saved.changes());
  }
  restartable.restart();

  assert.equal(restartable.saved.size, saved.size);
  const leftOf = (keys: string[]) => keys.map(remainingOf);
  assert.deepEqual(leftOf(["1", "2991"]), [0, 0], "keys that were taken again");
  assert.deepEqual(leftOf(["101", "2901"]), [2, 2], "keys that were reset");
  assert.deepEqual(leftOf(["1:0", "500"]), [1, 1], "a new key, and an unchanged one");
});

test("a changed key is saved although its table shrinks before", () => {
  const clock = manualClock();
  const { restartable, take, remainingOf } = open({ clock }, [
    tokenBucket({ capacity: 100, refill: "1/m" }),
  ]);
  for (let key = 0; key < 3_000; key += 1) take(`${key}`);
  restartable.restart();

  take("late", 50);
  clock.advanceMs(2 * MINUTE_MS);
  // The 3,000 buckets are full again. These checks sweep them away, and leave only "late" and "busy".
  for (let count = 0; count < 60_000; count += 1) take("busy");
  assert.equal(restartable.saved.size, 2);
  restartable.restart();
  assert.equal(remainingOf("late"), 52, "50 left, and 2 refilled");
});

test("a snapshot leaves out the keys that have expired", () => {
  const clock = manualClock();
  const { restartable, take } = open({ clock });
  take("old");
  clock.advanceMs(HOUR_MS);
  take("new");

  restartable.restart("snapshot");
  assert.doesNotMatch(restartable.pages.join(), /"old"/);
  assert.equal(take("new").remaining, 0);
});

for (const from of ["changes", "snapshot"] as const) {
  test(`keys without room keep their shared counts: ${from}`, () => {
    const { restartable, take } = open({ clock: manualClock(), maxBytes: 10_000 });
    // More keys than fit. Those without room are counted together, in shared counts.
    const keys = Array.from({ length: 300 }, (_, key) => `${key}`);
    for (const key of keys) take(key, 2);

    restartable.restart(from);
    assert.ok(!keys.some((key) => take(key).allowed));
  });

  test(`a concurrency limit keeps its permits: ${from}`, async () => {
    const limits = [concurrency({ limit: 1, ttl: "10s" })];
    const { restartable, limiter } = open({ clock: manualClock() }, limits);
    const reserve = () => limiter.reserve({ policy: "api", key: "backend" });
    const held = await reserve();

    restartable.restart(from);
    assert.equal((await reserve()).allowed, false);
    assert.equal((await limiter.settle({ ...held })).settled, true);
  });
}

test("long logs and many permits are saved in short pages, and only as a whole", async () => {
  const clock = manualClock();
  const limits = [
    slidingLog({ limit: 5_000, window: "5s" }),
    concurrency({ limit: 5_000, ttl: "5s" }),
  ];
  const { restartable, limiter } = open({ clock }, limits);
  const request = { policy: "api", key: "a" };
  const reserve = () => limiter.reserve(request).then(() => clock.advanceMs(1));
  const peek = () => limiter.peek({ ...request, cost: 4_500 });
  for (let count = 0; count < 2_500; count += 1) await reserve();

  const { saved, pages } = restartable;
  restartable.discardChanges();
  for (const page of saved.snapshot()) {
    pages.push(page);
    if (pages.length !== 2) continue;
    // This change is later than the copy in the snapshot.
    await reserve();
    pages.push(...saved.changes());
  }
  assert.ok(pages.every((page) => page.length < 100_000));

  // The reservations span 2.5 s. By 6.2 s, about half have expired, so the peek depends on the time of each.
  clock.advanceMs(3_700);
  const expected = await peek();
  restartable.restart();
  assert.deepEqual(await peek(), expected);

  // If one of its pages is missing, the key is not loaded at all.
  restartable.pages = [...restartable.saved.snapshot()].toSpliced(1, 1);
  restartable.restart();
  assert.equal(restartable.saved.size, 0);
});

test("the shared counts of one policy do not take the room of another's limited keys in a restart", () => {
  const clock = manualClock();
  const { restartable, limiter, take } = open({ clock, maxBytes: 10_000 });
  limiter.setPolicy("other" as "api", HOURLY.api);
  const takeOther = () => limiter.checkNow({ policy: "other" as "api", key: "a", cost: 2 })!;
  take("first", 2);
  takeOther();
  for (let key = 0; key < 300; key += 1) take(`${key}`, 2);

  restartable.restart("snapshot");
  assert.equal(takeOther().allowed, false);
});

test("keys that were evicted do not take the room of limited keys in a restart", () => {
  const seeded = createSeededRandom(1);
  const options = {
    clock: manualClock(),
    maxBytes: 200_000,
    random: { next: () => chance(seeded) },
  };
  const { restartable, take } = open(options);
  const limited: string[] = [];
  for (let count = 0; count < 6_000; count += 1) {
    // A cost of 2 uses up its key. Every tenth key keeps a unit, and so may be evicted.
    const cost = count % 10 === 0 ? 1 : 2;
    if (take(`${count}`, cost).remaining === 0) limited.push(`${count}`);
    if (count % 50 === 0) restartable.pages.push(...restartable.saved.changes());
  }

  const { size } = restartable.saved;
  restartable.restart();
  // The store had missed a few keys to evict, and the load finds room for them.
  assert.ok(restartable.saved.size < size + 100, "the load keeps the bound");
  assert.equal(limited.filter((key) => take(key).allowed).length, 0);

  options.maxBytes = 20_000;
  restartable.restart();
  assert.ok(restartable.saved.size < limited.length - 1_500, "a smaller store still drops keys");
});

test("a change of the wall clock needs a snapshot, which keeps the receipts valid", async () => {
  const clock = manualClock();
  const limits = [tokenBucket({ capacity: 10, refill: "1/m" })];
  const { restartable, limiter, remainingOf } = open({ clock }, limits);
  const held = await limiter.reserve({ policy: "api", key: "a", cost: 8 });
  assert.equal(restartable.saved.needsSnapshot, false);

  clock.advanceMs(-HOUR_MS);
  assert.equal(restartable.saved.needsSnapshot, true);

  restartable.restart("snapshot");
  assert.equal(remainingOf("a"), 2);

  await limiter.settle(held, 3);
  assert.equal(remainingOf("a"), 7, "10 less the settled 3");
});

test("changes that nobody saves have a bound, and then need a snapshot", () => {
  const saved = new SavedStore({ clock: manualClock() });
  const policy = createPolicy("api", HOURLY.api);
  const maxChanges = 500_000;
  // A cost above the limit stores no key, but counts as a change.
  for (let key = 0; key <= maxChanges; key += 1) saved.check({ policy, key: `${key}`, cost: 3 });
  assert.equal(saved.needsSnapshot, true);
  assert.equal([...saved.changes()].length, 1);

  Array.from(saved.snapshot());
  assert.equal(saved.needsSnapshot, false);
});

test("a page of this version stays readable, and one of another version is rejected", () => {
  const { restartable, take } = open({ clock: manualClock() });
  // The keys "a" and "b" have each used one unit. A row "k" has one key; a row "p" packs the numbers of keys in Base64.
  const rows =
    '["k","api","a",0,[1767225600000000,1]],["p","api",["b"],0,"AACBGCEdGUMAAAAAAADwPw==",[1]]';
  const pageOfVersion = (version: number) =>
    `[${version},["fixed-window fw,3600000000 2"],[${rows}],0]`;
  restartable.saved.reader().read(pageOfVersion(3));
  assert.equal(take("a").remaining, 0);
  assert.equal(take("b").remaining, 0);

  assert.throws(() => restartable.saved.reader().read(pageOfVersion(2)), /its format is 2, not 3/);
});
