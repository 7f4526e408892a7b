// Saves keep up with the changes while the event loop or the disk is slow.

import assert from "node:assert/strict";
import { globSync, readFileSync } from "node:fs";
import { type TestContext, test } from "node:test";
import { createLimiter, fixedWindow, manualClock } from "tidegate";
import { wrapStore } from "tidegate/internal";
import { eventually } from "tidegate-test-support/eventually";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { nextTick } from "../../../../control/src/base/timers.ts";
import { CountsFile } from "../../../src/node/counts/counts-file.ts";
import { CountsFolder } from "../../../src/node/counts/counts-folder.ts";
import { SavedCounts } from "../../../src/node/counts/saved-counts.ts";
import { timersWithTicksOf } from "../../long-ticks.ts";
import { createLogLines } from "../../service-support.ts";

async function open(tickMs: number) {
  const [directory, clock, logger] = [temporaryFolder("admin"), manualClock(), createLogLines()];
  const timers = timersWithTicksOf(tickMs);
  let tick: () => void;
  timers.after = () => () => undefined;
  timers.every = (_, work) => {
    tick = work;
    return () => undefined;
  };
  const counts = new SavedCounts({ directory, name: "", maxBytes: 2 ** 27, clock, timers, logger });
  await counts.load();
  counts.start({ isStopping: () => true, report() {} });
  const limits = [fixedWindow({ limit: 1_000, window: "1d" })];
  const limiter = createLimiter({
    policies: { api: { limits } },
    store: wrapStore(counts.store),
    clock,
  });
  const take = (key: string) => limiter.checkNow({ policy: "api", key });
  const files = () => globSync(`${directory}/counts/*.rows`);
  const assertSaves = (key: string) => {
    take(key);
    return eventually(() => {
      tick();
      assert.ok(files().some((file) => readFileSync(file, "utf8").includes(key)));
    });
  };
  return { counts, timers, take, files, assertSaves };
}

/** Saves many changed keys. A page takes a millisecond. Returns the number of pages in each write. */
async function pagesOfWrites(t: TestContext, { tickMs = 0, diskMs = 0 }): Promise<number[]> {
  const { counts, timers, take } = await open(tickMs);
  t.after(() => counts.close());
  await counts.save();
  for (let key = 0; key < 60_000; key += 1) take(`${key}`);
  timers.nowMs += 500;
  const pages = [0];
  const { add, write } = CountsFile.prototype;
  t.mock.method(CountsFile.prototype, "add", function (this: CountsFile, page: string) {
    timers.nowMs += 1;
    pages.push(pages.pop()! + 1);
    return add.call(this, page);
  });
  t.mock.method(CountsFile.prototype, "write", async function (this: CountsFile) {
    pages.push(0);
    await write.call(this);
    await nextTick(timers).then(() => nextTick(timers));
    timers.nowMs += diskMs;
  });
  await counts.save();
  return pages.filter((count) => count > 0);
}

test("under overload, the changes are saved in one tick", async (t) => {
  assert.deepEqual(await pagesOfWrites(t, { tickMs: 200 }), [60]);
});

test("a slow disk does not lengthen the slices", async (t) => {
  assert.equal(Math.max(...(await pagesOfWrites(t, { diskMs: 200 }))), 3);
});

test("changes do not wait for the heartbeat", async (t) => {
  const { counts, assertSaves } = await open(0);
  await counts.save();
  const held = Promise.withResolvers<boolean>();
  t.mock.method(CountsFolder.prototype, "hold", () => held.promise);
  await assertSaves("the first key");
  await assertSaves("the second key");
  held.resolve(false);
  await counts.close();
});

test("changes are saved while a snapshot waits for the sync of the last one", async (t) => {
  const { counts, files, assertSaves } = await open(0);
  const synced = Promise.withResolvers<void>();
  t.mock.method(CountsFile.prototype, "sync", () => synced.promise);
  await counts.save();
  t.mock.getter(counts.store, "needsSnapshot", () => !files().join().includes("2.rows"));
  await assertSaves("a later key");
  const closed = counts.close();
  synced.resolve();
  await closed;
  assert.match(files().join(), /^[^,]*2\.rows$/);
});
