// The pages that a SavedStore writes while it goes on deciding: snapshot() gives all keys, and changes() those that
// have changed since the last save. Unless a test passes other limits, each key gets 2 units in an hour.

import assert from "node:assert/strict";
import { concurrency, manualClock, slidingLog, tokenBucket } from "tidegate";
import { SavedStore } from "tidegate/internal/service";
import { test } from "vitest";
import { createPolicy } from "../../../src/policy/policy.ts";
import { open, TWO_PER_HOUR } from "./restartable-store.ts";

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;

test("keys may change, come and go between the pages of a snapshot", async () => {
  const { restartable, limiter, take, remainingOf } = open({ clock: manualClock() });
  for (let key = 0; key < 3_000; key += 1) take(`${key}`);
  const { saved, pages } = restartable;
  restartable.discardChanges();

  // After each page, change keys near both ends: some that the snapshot has passed, and some that it has yet to reach.
  const keysToTake = (round: number) => [`${round}`, `${2_990 + round}`];
  const keysToReset = (round: number) => [`${100 + round}`, `${2_900 + round}`];
  let round = 0;
  for (const page of saved.snapshot()) {
    pages.push(page);
    round += 1;
    for (const key of keysToTake(round)) take(key);
    for (const key of keysToReset(round)) await limiter.reset({ policy: "api", key });
    // More new keys than a page has.
    for (let key = 0; key < 1_500; key += 1) take(`${round}:${key}`);
    pages.push(...saved.changes());
  }
  restartable.restart();

  assert.equal(restartable.saved.size, saved.size);
  const leftOf = (keys: string[]) => keys.map(remainingOf);
  assert.deepEqual(leftOf(keysToTake(1)), [0, 0], "keys that were taken again");
  assert.deepEqual(leftOf(keysToReset(1)), [2, 2], "keys that were reset");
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
  const policy = createPolicy("api", { limits: TWO_PER_HOUR });
  const maxChanges = 500_000;
  // A cost above the limit stores no key, but counts as a change.
  for (let key = 0; key <= maxChanges; key += 1) saved.check({ policy, key: `${key}`, cost: 3 });
  assert.equal(saved.needsSnapshot, true);
  assert.equal([...saved.changes()].length, 1);

  Array.from(saved.snapshot());
  assert.equal(saved.needsSnapshot, false);
});
