// A service that starts on a damaged SQLite file keeps what counts it can read and reports the rest, or does not start.
// open() stands for the start of a service, and saves only on save() and close(). take(key) uses one unit.
// withThreeKeys() returns a database in which a, b and c have used 5 each.

import assert from "node:assert/strict";
import { existsSync, readFileSync, truncateSync, writeFileSync } from "node:fs";
import { test } from "vitest";
import { assertRestartsWith, restart } from "./restart.ts";
import { open, query, withThreeKeys } from "./support.ts";

const PAGE_BYTES = 16_384;

/** Fills a page in the middle of a table with zeros. SQLite's `dbstat` lists the pages, counting from 1. */
function erasePage(file: string, table: string): void {
  const leaves = query(
    file,
    "SELECT pageno FROM dbstat WHERE name = ? AND pagetype = 'leaf'",
    table,
  );
  const middle = leaves[Math.floor(leaves.length / 2)]!;
  const end = PAGE_BYTES * Number(middle.pageno);
  writeFileSync(file, readFileSync(file).fill(0, end - PAGE_BYTES, end));
}

/** Replaces text in the bytes of the database, behind the back of SQLite. */
function replaceInFile(file: string, { text, by }: { text: string; by: string }): void {
  writeFileSync(file, readFileSync(file, "latin1").replaceAll(text, by), "latin1");
}

test("a changed row is skipped and reported, and the database is kept", async () => {
  const { directory, file } = await withThreeKeys();
  replaceInFile(file, { text: '"b"', by: '"c"' });

  const { used, problems } = await restart(directory);

  assert.deepEqual(used, { a: 5, b: 0, c: 5 });
  assert.match(problems.join(), /tidegate\.db is damaged .*checksum/);
  assert.ok(existsSync(`${file}.damaged`));
  await assertRestartsWith(directory, { a: 5, b: 0, c: 5 });
});

test("a damaged table of counts is reported, and a new database takes over", async () => {
  const { directory, file } = await withThreeKeys();
  erasePage(file, "counts");

  const node = await open(directory);
  assert.match(node.problems.join(), /is damaged .*malformed/);

  node.take("a");
  await node.close();
  await assertRestartsWith(directory, { a: 1, b: 0, c: 0 });
});

test("the counts before and after a damaged page are loaded", async () => {
  const { directory, file } = await withThreeKeys();
  const node = await open(directory);
  // Many rows come between the first keys and the last change of c. The erased page is among them.
  for (let key = 0; key < 3_000; key += 1) {
    if (key % 100 === 0) await node.save();
    node.take(`${key}`);
  }
  node.take("c");
  await node.close();

  erasePage(file, "counts");

  const { used, problems } = await restart(directory);

  assert.deepEqual(used, { a: 5, b: 5, c: 6 });
  assert.match(problems.join(), /malformed/);
  await assertRestartsWith(directory, { a: 5, b: 5, c: 6 });
});

test("a damaged history starts anew, and the counts stay", async () => {
  const { directory, file } = await withThreeKeys();
  erasePage(file, "history");

  const node = await open(directory);
  await node.save();
  await assert.rejects(node.database.read("SELECT * FROM history"), /malformed/);
  assert.deepEqual(await node.database.read("SELECT * FROM history"), []);
  await node.close();
  await assertRestartsWith(directory, { a: 5, b: 5, c: 5 });
});

test("a row that its index cannot find stops the start", async () => {
  const { directory, file } = await withThreeKeys();

  // In the table, the name "times" is followed by its JSON value. In the index it is not, and so stays as it is.
  replaceInFile(file, { text: "times{", by: "timed{" });

  await assert.rejects(open(directory), /cannot be read: it is damaged/);
});

test("a database that is cut off in its second page stops the start", async () => {
  const { directory, file } = await withThreeKeys();

  const withinSecondPage = 20_000;
  truncateSync(file, withinSecondPage);

  await assert.rejects(open(directory), /tidegate\.db cannot be read: .*malformed.* Restore it/);
});

test("an empty database is reported as a loss", async () => {
  const { directory, file } = await withThreeKeys();

  truncateSync(file, 0);

  const node = await open(directory);
  assert.equal(node.counts.loss, "the database is empty, and has no blocks or overrides either");
  await node.close();
});
