// The saved counts in SQLite on a real disk: crashes, damage, failing writes, backups, and several services. open()
// stands for the start of a service, and saves only on save() and close(). take(key) uses one unit. Most tests begin
// with withThreeKeys(), a database in which a, b and c have used 5 each. SQLite keeps recent writes in a log, the file
// "-wal". A database's `generation` grows each time that the service has to write it anew.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import {
  copyFileSync,
  existsSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  truncateSync,
  utimesSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { test, vi } from "vitest";
import { sleep, systemTimers } from "../../../../control/src/base/timers.ts";
import { Database, type Statement } from "../../../src/node/database/database.ts";
import { open, query, withThreeKeys } from "./support.ts";

const PAGE_BYTES = 16_384;

/** Starts and stops a service. Returns the used units of some keys, and its problems. */
async function restart(directory: string, keys = ["a", "b", "c"]) {
  const node = await open(directory);
  const used = Object.fromEntries(keys.map((key) => [key, node.used(key)]));
  const problems = [...node.problems];
  await node.close();
  return { used, problems };
}

/** Asserts that the next service finds these used units, and has no problems. */
async function assertRestartsWith(directory: string, used: Record<string, number>): Promise<void> {
  assert.deepEqual(await restart(directory, Object.keys(used)), { used, problems: [] });
}

/**
 * Returns a copy of the files, as a crash would leave them. Another process makes it, because this one would lose
 * its locks if it opened and closed them.
 */
function copyAsCrashed(directory: string): string {
  const copy = temporaryFolder("admin");
  execFileSync("cp", ["-R", `${directory}/.`, copy]);
  return copy;
}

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
function replaceInFile(file: string, text: string, replacement: string): void {
  writeFileSync(file, readFileSync(file, "latin1").replaceAll(text, replacement), "latin1");
}

test("an orderly stop loses nothing, and leaves one database that only its owner can read", async () => {
  const { directory, file } = await withThreeKeys();
  await assertRestartsWith(directory, { a: 5, b: 5, c: 5 });
  assert.deepEqual(readdirSync(directory), ["tidegate.db", "tidegate.db-lock"]);
  const groupAndOthers = 0o077;
  assert.equal(statSync(file).mode & groupAndOthers, 0);
});

test("a changed row is skipped and reported, and the database is kept", async () => {
  const { directory, file } = await withThreeKeys();
  replaceInFile(file, '"b"', '"c"');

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

test("services start in turn, so that one without the counts cannot take the port", async () => {
  const directory = temporaryFolder("admin");
  const takeStartLock = () => query(join(directory, "start-lock"), "BEGIN EXCLUSIVE");
  const [first, second] = [new Database(), new Database()];
  await first.lockStart(directory);
  await first.open(directory, "");

  const turn = second.lockStart(directory);
  assert.equal(await Promise.race([turn, sleep(300, systemTimers).then(() => "waits")]), "waits");

  await first.setOwner({});
  await turn;
  await second.close();
  assert.doesNotThrow(takeStartLock);
  await first.close();
});

test("a folder that cannot be read stops the start", async () => {
  const folder = join(temporaryFolder("admin"), "loop");
  symlinkSync(folder, folder);
  await assert.rejects(open(folder), /loop cannot be read/);
});

test("a cut database stops the start, and an empty one is a loss", async () => {
  const { directory, file } = await withThreeKeys();

  truncateSync(file, 20_000);
  await assert.rejects(open(directory), /tidegate\.db cannot be read: .*malformed.* Restore it/);

  truncateSync(file, 0);
  const node = await open(directory);
  assert.equal(node.counts.loss, "the database is empty, and has no blocks or overrides either");
  await node.close();
});

/** Opens the counts so that every page is a write of its own, and calls `afterWrite` after each. */
async function openPageByPage(directory: string, afterWrite = () => {}) {
  // Each reading of this clock advances it so far that the writer's slice of time ends.
  let nowMs = 0;
  const node = await open(directory, "", { ...systemTimers, now: () => (nowMs += 4) });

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

const FAULTS: Record<string, (file: string) => void> = {
  "it is deleted": (file) => rmSync(file),
  "its log is deleted": (file) => rmSync(`${file}-wal`),
  "it is moved": (file) => renameSync(file, `${file}.old`),
  "it is emptied": (file) => writeFileSync(file, ""),
  "a backup is copied over it": (file) => copyFileSync(`${file}.copy`, file),
};

for (const [name, fault] of Object.entries(FAULTS)) {
  test(`a running service writes its database again, and warns once, if ${name}`, async () => {
    const { directory, file } = await withThreeKeys();
    copyFileSync(file, `${file}.copy`);
    const node = await open(directory);
    node.take("a");
    await node.save();

    fault(file);
    node.take("b");
    await node.close();

    assert.equal(node.log.filter(({ message }) => /deleted, replaced/.test(message)).length, 1);
    await assertRestartsWith(directory, { a: 6, b: 6, c: 5 });
  });
}

test("a plain copy of the running database is noticed if it is copied back, and the owner is saved again", async () => {
  const { directory, file } = await withThreeKeys();
  const node = await open(directory);
  await node.database.setOwner({ savesCounts: true });
  const copy = join(copyAsCrashed(directory), "tidegate.db");
  node.take("a");
  await node.save();
  await node.database.writeDurably();

  copyFileSync(copy, file);
  await node.database.writeDurably();

  assert.equal(node.database.generation, 1);
  assert.deepEqual(await node.database.readMeta("owner"), { name: "", savesCounts: true });
  await node.close();
  await assertRestartsWith(directory, { a: 6, b: 5, c: 5 });
});

const HARMLESS_VISITS: Record<string, (file: string) => void> = {
  "touches it": (file) => utimesSync(file, 1, 1),
  "makes a checkpoint": (file) => query(file, "PRAGMA wal_checkpoint(TRUNCATE)"),
};

for (const [name, visit] of Object.entries(HARMLESS_VISITS)) {
  test(`a running service keeps its database if another program ${name}`, async () => {
    const { directory, file } = await withThreeKeys();
    const node = await open(directory);
    for (let key = 0; key < 5_000; key += 1) node.take(`${key}`);
    await node.save();

    visit(file);
    await node.close();

    assert.equal(node.database.generation, 0);
  });
}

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

test("a row that its index cannot find stops the start", async () => {
  const { directory, file } = await withThreeKeys();
  // Renames the row "times", whose value is JSON, but not its entry in the index.
  replaceInFile(file, "times{", "timed{");
  await assert.rejects(open(directory), /cannot be read: it is damaged/);
});

test("a backup of a running service is restored by one copy, also after a crash", async () => {
  const { directory, file } = await withThreeKeys();
  const running = await open(directory);
  running.take("a");
  await running.save();
  query(file, "VACUUM INTO ?", `${file}.copy`);

  running.take("d");
  await running.save();
  const crashed = copyAsCrashed(directory);
  await running.close();
  assert.equal(running.database.generation, 0);

  copyFileSync(`${file}.copy`, join(crashed, "tidegate.db"));
  const restored = await open(crashed);
  assert.deepEqual({ a: restored.used("a"), d: restored.used("d") }, { a: 6, d: 0 });
  assert.match(restored.counts.loss!, /restored from a backup/);
  await restored.close();
});

test("two services in one directory keep their own counts, and the second warns", async () => {
  const { directory } = await withThreeKeys();
  const nodes = [await open(directory, "first"), await open(directory, "second")];
  assert.match(nodes[1]!.log[0]!.message, /starting without saved counts/);

  for (const [index, node] of nodes.entries()) {
    await node.database.setOwner({ startedAt: `${index}` });
    node.take("a");
    await node.close();
  }

  // A service finds its database by its name. An unknown name gets that of the service that started last.
  for (const [name, used] of Object.entries({ first: 6, second: 1, "a new host name": 1 })) {
    const node = await open(directory, name);
    assert.equal(node.used("a"), used, name);
    await node.close();
  }
});

test("a new service waits for the last counts of one that is stopping", async () => {
  const directory = temporaryFolder("admin");
  const old = await open(directory);
  old.isStopping = true;
  await old.save();
  const next = restart(directory, ["a"]);
  await sleep(2_000, systemTimers);
  old.take("a");
  await old.close();

  assert.deepEqual(await next, { used: { a: 1 }, problems: [] });
});

test("a service that cannot start leaves no database for the next one to choose", async () => {
  const { directory } = await withThreeKeys();
  const running = await open(directory);

  await restart(directory);
  await running.close();

  assert.ok(!existsSync(join(directory, "tidegate-2.db")));
});
