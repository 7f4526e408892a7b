// Counts are saved as rows of a database. A save appends the changed keys. Now and then it appends a snapshot of all
// keys, in several writes, and deletes the rows before it. After each write, the rows must still hold every key. open()
// returns such a database with a limiter on it, and take() counts a call of a key.

import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import { manualClock } from "tidegate";
import { SavedStore } from "tidegate/internal/service";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { test, vi } from "vitest";
import { readCounts } from "../../../src/node/counts/read-counts.ts";
import type { Database } from "../../../src/node/database/database.ts";
import { timersWithTicksOf } from "../../long-ticks.ts";
import { open } from "./support.ts";

/** Returns the number of keys that a start would load from a database now. */
async function countSavedKeys(database: Database): Promise<number> {
  const store = new SavedStore({ maxBytes: undefined, clock: manualClock() });
  const reader = store.reader();
  await readCounts(database, (page) => reader.read(page));
  return store.size;
}

test("the older rows stay until a snapshot is complete", async (t) => {
  // A write has the pages that were filled in one slice of time. These keys need several pages, and each reading
  // of the clock advances it so far that the slice ends. So every page is a write of its own.
  const keyCount = 2_100;
  let nowMs = 0;
  const timers = { ...timersWithTicksOf(0), now: () => (nowMs += 4) };
  const { counts, database, take, close } = await open(temporaryFolder("admin"), "", timers);
  t.onTestFinished(close);
  for (let key = 0; key < keyCount; key += 1) take(`${key}`);
  await counts.save();

  // Forces a snapshot, and looks at the database after each of its writes, as a start after a crash would.
  const savedAfterWrites: number[] = [];
  const write = database.write.bind(database);
  vi.spyOn(database, "write").mockImplementation(async (...statements) => {
    await write(...statements);
    if (statements.length > 0) savedAfterWrites.push(await countSavedKeys(database));
  });
  vi.spyOn(counts.store, "needsSnapshot", "get").mockReturnValueOnce(true);
  await counts.save();

  assert.ok(savedAfterWrites.length >= 3, `${savedAfterWrites.length} writes`);
  assert.equal(Math.min(...savedAfterWrites), keyCount);
});

test("after the database was deleted, the next save writes the unchanged keys too", async (t) => {
  const timers = timersWithTicksOf(0);
  const { counts, database, take, close } = await open(temporaryFolder("admin"), "", timers);
  t.onTestFinished(close);
  take("unchanged");
  await counts.save();

  rmSync(database.path);
  take("new");
  await counts.save();

  assert.equal(await countSavedKeys(database), 2);
});
