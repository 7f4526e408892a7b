// Saves keep up with the changes while the event loop or the disk is slow.

import assert from "node:assert/strict";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { type TestContext, test, vi } from "vitest";
import { nextTick } from "../../../../control/src/base/timers.ts";
import { timersWithTicksOf } from "../../long-ticks.ts";
import { open } from "./support.ts";

/** The changes of these keys fill 60 pages. */
const CHANGED_KEYS = 60_000;

/** Saves many changed keys. A page takes a millisecond. Returns the number of pages in each write. */
async function pagesOfWrites(t: TestContext, { tickMs = 0, diskMs = 0 }): Promise<number[]> {
  const timers = timersWithTicksOf(tickMs);
  const { counts, database, take, close } = await open(temporaryFolder("admin"), "", timers);
  t.onTestFinished(close);

  await counts.save();
  for (let key = 0; key < CHANGED_KEYS; key += 1) take(`${key}`);
  timers.nowMs += 500;

  const pages = [0];
  const changes = counts.store.changes.bind(counts.store);
  vi.spyOn(counts.store, "changes").mockImplementation(function* () {
    for (const page of changes()) {
      timers.nowMs += 1;
      pages[pages.length - 1]! += 1;
      yield page;
    }
  });
  vi.spyOn(database, "write").mockImplementation(async () => {
    pages.push(0);
    await nextTick(timers).then(() => nextTick(timers));
    timers.nowMs += diskMs;
  });

  await counts.save();
  return pages.filter((count) => count > 0);
}

test("under overload, the changes are saved in one tick", { tags: "long" }, async (t) => {
  assert.deepEqual(await pagesOfWrites(t, { tickMs: 200 }), [60]);
});

test("a slow disk does not lengthen the slices", async (t) => {
  // A slice takes 3 ms, which is three pages.
  assert.equal(Math.max(...(await pagesOfWrites(t, { diskMs: 200 }))), 3);
});
