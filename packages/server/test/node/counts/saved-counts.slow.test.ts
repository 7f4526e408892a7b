// Counts that are saved in SQLite on a real disk outlast a stop or a crash. A save appends the changed keys, and now
// and then a snapshot of all keys replaces the older rows. SQLite keeps recent writes in a log, the file "-wal".
// open() stands for the start of a service, and saves only on save() and close(). take(key) uses one unit.
// withThreeKeys() returns a database in which a, b and c have used 5 each.

import assert from "node:assert/strict";
import { readdirSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { test, vi } from "vitest";
import { systemTimers } from "../../../../control/src/base/timers.ts";
import type { Statement } from "../../../src/node/database/database.ts";
import { assertRestartsWith, copyAsCrashed } from "./restart.ts";
import { open, withThreeKeys } from "./support.ts";

test("an orderly stop loses nothing, and leaves one database that only its owner can read", async () => {
  const { directory, file } = await withThreeKeys();
  await assertRestartsWith(directory, { a: 5, b: 5, c: 5 });
  assert.deepEqual(readdirSync(directory), ["tidegate.db", "tidegate.db-lock"]);
  const groupAndOthers = 0o077;
  assert.equal(statSync(file).mode & groupAndOthers, 0);
});

/** Opens the counts so that every page is a write of its own, and calls `afterWrite` after each. */
async function openPageByPage(directory: string, afterWrite = () => {}) {
  // The writer ends a write when its slice of time is over, which by this clock is at each reading.
  const sliceMs = 4;
  let nowMs = 0;
  const now = () => {
    nowMs += sliceMs;
    return nowMs;
  };
  const node = await open(directory, "", { ...systemTimers, now });

  const write = node.database.write.bind(node.database);
  vi.spyOn(node.database, "write").mockImplementation(async (...statements: Statement[]) => {
    await write(...statements);
    if (statements.length > 0) afterWrite();
  });
  return node;
}

test("a crash after any write keeps the saved counts, also during a snapshot", async () => {
  const directory = temporaryFolder("admin");
  const keys = Array.from({ length: 2_500 }, (_, key) => `${key}`);
  const filling = await openPageByPage(directory);
  filling.take("new");
  for (const key of keys) filling.take(key);
  await filling.close();

  const crashes: string[] = [];
  const crashing = await openPageByPage(directory, () => {
    crashes.push(copyAsCrashed(directory));
  });
  crashing.take("new");
  await crashing.close();

  assert.ok(crashes.length > 3);
  for (const crashed of crashes) {
    const node = await open(crashed);
    assert.ok(keys.every((key) => node.used(key) === 1));
    assert.equal(node.counts.loss, undefined);
    await node.close();
  }
});

test("rows that have doubled are replaced", async () => {
  const directory = temporaryFolder("admin");
  const node = await open(directory);
  const keys = Array.from({ length: 5_000 }, (_, key) => `${key}`.padEnd(200, "."));

  // Each round appends all keys again, until a snapshot replaces the older rows, and with them the first.
  for (let round = 0; round < 12; round += 1) {
    for (const key of keys) node.take(key);
    await node.save();
  }

  assert.deepEqual(await node.database.read("SELECT id FROM counts WHERE id = 1"), []);
  const next = await open(copyAsCrashed(directory));
  assert.ok(keys.every((key) => next.used(key) === 12));
  await Promise.all([node.close(), next.close()]);
});

test("after five seconds, a count outlasts the loss of the log", async () => {
  const { directory } = await withThreeKeys();
  let nowMs = 0;
  const node = await open(directory, "", { ...systemTimers, now: () => nowMs });
  node.take("a");
  await node.save();

  nowMs += 5_000;
  await node.save();
  const crashed = copyAsCrashed(directory);
  await node.close();

  rmSync(join(crashed, "tidegate.db-wal"));
  await assertRestartsWith(crashed, { a: 6, b: 5, c: 5 });
});
