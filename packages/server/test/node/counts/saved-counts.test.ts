// The files of counts on a real disk: crashes, damage, failing writes, and several services in one directory.

import assert from "node:assert/strict";
import {
  cpSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  utimesSync,
  writeFileSync,
} from "node:fs";
import { open as openFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { eventually } from "tidegate-test-support/eventually";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { CountsFile, readFile } from "../../../src/node/counts/counts-file.ts";
import { filesOf, open, withThreeKeys } from "./support.ts";

test("an orderly stop loses nothing, and leaves one file that only its owner can read", async () => {
  const { directory } = await withThreeKeys();
  const node = await open(directory);
  assert.deepEqual([node.used("a"), node.used("c"), node.problems], [5, 5, []]);
  await node.close();
  assert.deepEqual(filesOf(directory), ["2.rows", "owner"]);
  assert.equal(statSync(join(directory, "counts", "2.rows")).mode & 0o77, 0);
});

for (const [name, damage, used] of [
  ["cut", (text: string) => text.slice(0, text.indexOf('"c"')), [5, 5, 0]],
  ["cut at the end of a line", (text: string) => text.replace(/[^\n]*"c".*/s, ""), [5, 5, 0]],
  ["without a line", (text: string) => text.replace(/.*"b".*\n/, ""), [5, 0, 5]],
  ["changed", (text: string) => text.replace('"b"', '"c"'), [5, 0, 5]],
  ["empty", () => "", [0, 0, 0]],
] as const) {
  test(`a file that is ${name} gives its intact lines, is set aside, and is reported`, async () => {
    const { directory, file } = await withThreeKeys();
    writeFileSync(file, damage(readFileSync(file, "utf8")));
    const node = await open(directory);
    assert.deepEqual(["a", "b", "c"].map(node.used), used);
    assert.match(node.problems.join(), /1\.rows is damaged/);
    await node.close();
    assert.deepEqual(filesOf(directory), ["1.rows.damaged", "2.rows", "owner"]);
    const next = await open(directory);
    assert.deepEqual([["a", "b", "c"].map(next.used), next.problems], [used, []]);
    await next.close();
  });
}

test("lines are read whole, even if they cross the end of the buffer or are longer than it", async () => {
  const file = new CountsFile(join(temporaryFolder("admin"), "1.rows"));
  await file.write();
  // The first page fills the buffer exactly.
  const pages = [2 ** 20 - file.size - 10, 700_000, 700_000, 5_000_000, 1].map((size, at) =>
    `${at}`.repeat(size),
  );
  for (const page of pages) file.add(page);
  await file.write();
  await file.close();
  const areEqual: boolean[] = [];
  const fault = await readFile(file.path, (page) => areEqual.push(page === pages[areEqual.length]));
  assert.deepEqual([fault, areEqual], [undefined, pages.map(() => true)]);
});

test("a snapshot that was not finished is reported, unless the file before it is there", async () => {
  const { directory, file } = await withThreeKeys();
  const earlier = readFileSync(file);
  await (await open(directory)).close();
  const later = join(directory, "counts", "2.rows");
  rmSync(later);
  const begun = new CountsFile(later);
  await begun.write();
  await begun.close();
  const crashed = temporaryFolder("admin");
  cpSync(directory, crashed, { recursive: true });
  writeFileSync(join(crashed, "counts", "1.rows"), earlier);
  writeFileSync(join(crashed, "counts", "owner"), '{"files":["1.rows","2.rows"]}');
  const nodes = [await open(directory), await open(crashed)] as const;
  assert.match(nodes[0].problems.join(), /2\.rows is damaged \(the end of its snapshot is missing/);
  assert.deepEqual([nodes[1].problems, nodes[1].used("c")], [[], 5]);
  for (const node of nodes) await node.close();
});

test("a crash after any write of the very first save is no damage", async (t) => {
  const directory = temporaryFolder("admin");
  const crashes: string[] = [];
  const { write } = CountsFile.prototype;
  const copying = t.mock.method(CountsFile.prototype, "write", async function (this: CountsFile) {
    await write.call(this);
    crashes.push(temporaryFolder("admin"));
    cpSync(this.path, join(crashes.at(-1)!, "counts", "1.rows"));
  });
  await (await open(directory)).close();
  copying.mock.restore();
  assert.ok(crashes.length > 1);
  for (const crashed of crashes) {
    const node = await open(crashed);
    assert.deepEqual(node.problems, []);
    await node.close();
  }
});

test("a crash between the creation of a file and its first write is no damage", async () => {
  /** Returns a copy of the directory as a crash would leave it, with an empty file. */
  async function crash(directory: string, empty: string) {
    const node = await open(directory);
    const crashed = temporaryFolder("admin");
    cpSync(directory, crashed, { recursive: true });
    await node.close();
    writeFileSync(join(crashed, "counts", empty), "");
    return crashed;
  }
  const { directory } = await withThreeKeys();
  const first = await open(await crash(temporaryFolder("admin"), "1.rows"));
  const later = await open(await crash(directory, "2.rows"));
  assert.deepEqual([first.problems, later.problems, later.used("c")], [[], [], 5]);
  // This file has replaced another, so it was written once.
  const emptied = await open(await crash(directory, "2.rows"));
  assert.match(emptied.problems.join(), /2\.rows is damaged/);
  for (const node of [first, later, emptied]) await node.close();
});

test("a crash between a write and the record of its size is no damage", async () => {
  const file = new CountsFile(join(temporaryFolder("admin"), "1.rows"));
  await file.write();
  await file.recordSave({ savedMs: 1, latestMs: 1 });
  file.add("page");
  await file.write();
  await file.close();
  const pages: string[] = [];
  const fault = await readFile(file.path, (page) => pages.push(page));
  assert.deepEqual([fault, pages], [undefined, ["page"]]);
});

test("a full disk is reported, and nothing is lost once it has room", async (t) => {
  const { directory, file } = await withThreeKeys();
  const handle = await openFile(file);
  const handles = Object.getPrototypeOf(handle);
  await handle.close();
  const { write } = handles;
  let room = 20;
  const full = t.mock.method(handles, "write", function (this: unknown, ...args: number[]) {
    if (room === 0) throw Object.assign(new Error("no space"), { code: "ENOSPC" });
    [args[2], room] = [room, 0];
    return write.apply(this, args);
  });
  const node = await open(directory);
  for (const key of ["a", "b", "d"]) {
    node.take(key);
    await node.save();
  }
  assert.match(node.problems.join(), /cannot be saved in .* \(ENOSPC\)/);
  assert.deepEqual(filesOf(directory), ["1.rows", "2.rows", "owner"]);
  full.mock.restore();
  await node.close();
  const next = await open(directory);
  assert.deepEqual(["a", "b", "c", "d"].map(next.used), [6, 6, 5, 1]);
  assert.deepEqual([node.problems, next.problems], [[], []]);
  await next.close();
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
  const next = await open(directory);
  assert.equal(next.used("a"), 1);
  await next.close();
});

test("a file that has doubled is replaced", async () => {
  const directory = temporaryFolder("admin");
  const node = await open(directory);
  const keys = Array.from({ length: 5_000 }, (_, key) => `${key}`.padEnd(200, "."));
  for (let round = 0; round < 12; round += 1) {
    for (const key of keys) node.take(key);
    await node.save();
  }
  await eventually(() => assert.ok(!filesOf(directory).includes("1.rows")));
  // A copy is what a crash leaves.
  const copy = temporaryFolder("admin");
  cpSync(directory, copy, { recursive: true });
  const next = await open(copy);
  assert.ok(keys.every((key) => next.used(key) === 12));
  await Promise.all([node.close(), next.close()]);
});

test("two services in one directory keep their own counts, in whichever order they start", async () => {
  const directory = temporaryFolder("admin");
  const first = await open(directory, 1);
  const second = await open(directory, 2, first.save);
  first.take("a", 1);
  second.take("a", 2);
  await second.close();
  await first.close();
  const again = await open(directory, 2);
  // The first service has another host name now.
  const moved = await open(directory, 3, again.save);
  assert.deepEqual([moved.used("a"), again.used("a")], [1, 2]);
  await Promise.all([again.close(), moved.close()]);
});

test("a new service waits for the last counts of one that is stopping", async () => {
  const directory = temporaryFolder("admin");
  const old = await open(directory);
  old.isStopping = true;
  let waits = 0;
  const next = await open(directory, 0, () => {
    old.take("a");
    waits += 1;
    return waits < 60 ? old.save() : old.close();
  });
  assert.equal(next.used("a"), 60);
  await next.close();
});

test("a service that is stopping never looks like one that goes on", async () => {
  const { directory } = await withThreeKeys();
  const node = await open(directory);
  const owner = join(directory, "counts", "owner");
  utimesSync(owner, 1, 1);
  node.isStopping = true;
  const saved = node.save();
  while (statSync(owner).mtimeMs === 1_000) await new Promise(setImmediate);
  assert.match(readFileSync(owner, "utf8"), /"isStopping":true/);
  await saved;
  await node.close();
});

test("a service that cannot start leaves no folder for the next one to choose", async () => {
  const { directory } = await withThreeKeys();
  const running = await open(directory);
  // Its port is in use. It ends later than the last sign of life of the other one.
  const failed = await open(directory, 0, running.save);
  await running.close();
  await failed.fail();
  assert.deepEqual(readdirSync(directory), ["counts"]);
  const next = await open(directory);
  assert.equal(next.used("a"), 5);
  await next.close();
});

test("a service that cannot start leaves a folder to the name that had it", async () => {
  const { directory } = await withThreeKeys();
  await (await open(directory, 1)).fail();
  assert.equal(
    readFileSync(join(directory, "counts", "owner"), "utf8"),
    '{"name":"host-0","files":["2.rows"]}',
  );
});

test("a service warns if it starts without counts because they are in use", async () => {
  const { directory } = await withThreeKeys();
  const first = await open(directory, 1);
  const second = await open(directory, 2, first.save);
  const warnings = [first, second].map(({ log }) => log.filter(({ level }) => level === "warn"));
  assert.deepEqual(warnings[0], []);
  assert.match(warnings[1]![0]!.message, /starting without counts/);
  await Promise.all([first.close(), second.close()]);
});

test("a service that has lost its folder while it was frozen moves to another one", async () => {
  const { directory } = await withThreeKeys();
  const frozen = await open(directory, 1);
  const other = await open(directory, 2);
  other.take("a", 10);
  frozen.take("a", 100);
  await frozen.close();
  await other.close();
  for (const [host, used] of [
    [1, 105],
    [2, 15],
  ] as const) {
    const node = await open(directory, host);
    assert.equal(node.used("a"), used);
    await node.close();
  }
});

test("a service that has lost its folder writes no file into it, and saves at once", async () => {
  const directory = temporaryFolder("admin");
  const frozen = await open(directory, 1);
  const other = await open(directory, 2);
  frozen.take("the frozen key");
  await frozen.save();
  assert.deepEqual(filesOf(directory), ["owner"]);
  const file = join(directory, "counts-2", "1.rows");
  assert.match(readFileSync(file, "utf8"), /the frozen key/);
  rmSync(file);
  await frozen.save();
  assert.match(readFileSync(file, "utf8"), /the frozen key/);
  await Promise.all([frozen.close(), other.close()]);
});
