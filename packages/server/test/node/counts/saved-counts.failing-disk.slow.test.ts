// A service that cannot write its SQLite file reports that, keeps its counts in memory, and saves them once it can.
// open() stands for the start of a service, and saves only on save() and close(). take(key) uses one unit.
// withThreeKeys() returns a database in which a, b and c have used 5 each.

import assert from "node:assert/strict";
import { rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { test } from "vitest";
import { assertRestartsWith, copyAsCrashed, restart } from "./restart.ts";
import { open, withThreeKeys } from "./support.ts";

test("a full disk is reported, and nothing is lost once it has room", async () => {
  const { directory } = await withThreeKeys();
  const node = await open(directory);

  // The database may no longer grow, and these keys do not fit in it.
  await node.database.write(["PRAGMA max_page_count = 1"]);
  for (let key = 0; key < 5_000; key += 1) node.take(`${key}`);
  for (const key of "abd") {
    node.take(key);
    await node.save();
  }
  assert.match(node.problems.join(), /cannot be saved in .*disk is full/);

  await node.database.write(["PRAGMA max_page_count = 100000"]);
  await node.close();
  const { used, problems } = await restart(directory, ["a", "b", "c", "d", "7"]);

  assert.deepEqual(used, { a: 6, b: 6, c: 5, d: 1, 7: 1 });
  assert.deepEqual(problems, []);
  assert.deepEqual(node.problems, []);
  assert.equal(node.counts.describeUnsaved(true), undefined);
});

test("a stop on a full disk names the number of requests that are lost", async () => {
  const { directory } = await withThreeKeys();
  const node = await open(directory);
  node.take("a");
  await node.save();

  await node.database.write(["PRAGMA max_page_count = 1"]);
  for (let key = 0; key < 5_000; key += 1) node.take(`${key}`);
  await node.save();
  node.take("a");
  assert.equal(node.take("a", 1_000).allowed, false);
  await node.close();

  assert.match(node.counts.describeUnsaved(true)!, /last \d+ s \(.*: 5001\) .*disk is full/);
  await assertRestartsWith(directory, { a: 6, 7: 0 });
});

test("a service starts with its counts if SQLite cannot create a file, as on a full disk", async () => {
  const { directory } = await withThreeKeys();
  const first = await open(directory);
  first.take("a");
  await first.save();
  const copy = copyAsCrashed(directory);
  await first.close();

  // A link to nowhere keeps SQLite from creating its index of the log.
  const index = join(copy, "tidegate.db-shm");
  rmSync(index);
  symlinkSync("no/room", index);

  const second = await open(copy);
  second.take("b");
  await second.save();
  assert.match(second.problems.join(), /cannot be saved/);

  rmSync(index);
  await second.close();
  await assertRestartsWith(copy, { a: 6, b: 6, c: 5 });
});

test("a directory that cannot be created is reported, and one that is deleted is written again", async () => {
  const directory = join(temporaryFolder("admin"), "data");
  writeFileSync(directory, "");

  const node = await open(directory);
  node.take("a");
  await node.save();
  assert.match(node.problems.join(), /cannot be saved .* set data\.directory/);

  rmSync(directory);
  await node.save();
  assert.deepEqual(node.problems, []);

  rmSync(directory, { recursive: true });
  await node.close();
  await assertRestartsWith(directory, { a: 1 });
});

test("a program that locks the database is reported, and nothing is lost once it ends", async () => {
  const { directory, file } = await withThreeKeys();
  const reader = new DatabaseSync(file);
  reader.exec("BEGIN; SELECT * FROM meta");

  const node = await open(directory);
  node.take("a");
  await node.save();
  reader.close();

  assert.match(node.problems.join(), /close the other program/);
  await node.close();
  await assertRestartsWith(directory, { a: 6, b: 5, c: 5 });
});

test("a folder that cannot be read stops the start", async () => {
  const folder = join(temporaryFolder("admin"), "loop");
  symlinkSync(folder, folder);
  await assert.rejects(open(folder), /loop cannot be read/);
});
