// A service without Redis saves its counts and blocks in a database in tidegate.data. The section `data` of its file
// says where, and whether counts are saved. These tests restart real processes. take(cost) charges Ann in the policy
// "quota", which allows LIMIT units, and returns what is left.

import assert from "node:assert/strict";
import { cpSync, existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { eventually } from "tidegate-test-support/eventually";
import { test } from "vitest";
import { DATABASE, LIMIT, newDirectory, policiesYaml, serve } from "./service-process.ts";
import { query } from "./support.ts";

const hasRows = (file: string, table: string) => query(file, `SELECT 1 FROM ${table}`).length > 0;

test("data.counts: false removes earlier keys from the disk, and keeps the blocks", {
  tags: "release",
}, async (t) => {
  const directory = newDirectory();
  const file = join(directory, "tidegate.data", DATABASE);
  const saving = await serve(t, { directory });
  await saving.take(1, { key: "ann@example.com" });
  await saving.block("a");
  await saving.stop("SIGTERM");
  cpSync(file, `${file}.backup`);

  const notSaving = await serve(t, {
    directory,
    yaml: `data: { counts: false }\n${policiesYaml()}`,
  });
  const hasKey = (path: string) => readFileSync(path).includes("ann@example.com");
  assert.deepEqual(
    { database: hasKey(file), log: hasKey(`${file}-wal`), backup: hasKey(`${file}.backup`) },
    { database: false, log: false, backup: true },
  );

  await notSaving.block("b");
  assert.deepEqual(await notSaving.blockedKeys(), ["a", "b"]);
  assert.match(notSaving.log(), /tidegate\.db\.backup/);
  assert.doesNotMatch(notSaving.log(), /deleted, replaced or damaged/);
});

test("a start reports a directory that is not writable", async (t) => {
  const directory = newDirectory();
  const data = join(directory, "tidegate.data");
  // A file is in the place of the directory.
  writeFileSync(data, "");
  const { banner, stop } = await serve(t, { directory });
  assert.match(banner, /lost when it stops: \S+tidegate\.data is not writable/);
  await stop("SIGTERM");

  rmSync(data);
  const { log } = await serve(t, { directory });
  await eventually(() => assert.match(log(), /"started"/));
  assert.doesNotMatch(log(), /experimental/i);
});

test("data.counts switches the files off, and data.directory moves them", {
  tags: "release",
}, async (t) => {
  const directory = newDirectory();
  const file = join(directory, "a/b", DATABASE);

  // Each run takes a unit. That of the first run is forgotten.
  for (const { counts, left } of [
    { counts: false, left: LIMIT - 1 },
    { counts: true, left: LIMIT - 1 },
    { counts: true, left: LIMIT - 2 },
  ]) {
    const yaml = `data: { directory: a/b, counts: ${counts} }\n${policiesYaml()}`;
    const service = await serve(t, { directory, yaml });
    assert.equal(await service.take(1), left);
    await service.stop("SIGTERM");
    assert.equal(hasRows(file, "counts"), counts);
  }

  assert.ok(hasRows(file, "history"));
  assert.ok(!existsSync(join(directory, "tidegate.data")));
});
