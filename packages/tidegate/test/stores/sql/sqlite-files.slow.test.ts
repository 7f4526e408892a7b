// The SQLite store keeps three files in its directory: the database, its write-ahead log ("-wal"), and the index of
// that log ("-shm"). If one is deleted or replaced, a connection would go on counting in the old file, apart from every
// later process. So the store watches the files, and opens them again.
//
// All tests take from one key with 100 units, which never return, and compare the units that remain.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { existsSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { createLimiter, fixedWindow } from "tidegate";
import { sqliteStore } from "tidegate/sqlite";
import { eventually } from "tidegate-test-support/eventually";
import { patient } from "tidegate-test-support/patient-policies";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { extendTimeouts } from "tidegate-test-support/timeouts";
import { beforeAll, type TestContext, test } from "vitest";
import { COUNTS_FILE } from "../../../src/stores/sql/sqlite-files.ts";

const policies = patient({ api: { limits: [fixedWindow({ limit: 100, window: "36500d" })] } });
const request = { policy: "api", key: "k" } as const;
beforeAll(extendTimeouts);

/** Opens a limiter on a directory. `take` takes units, and returns those that remain. */
function open(context: TestContext, directory = temporaryFolder("sqlite")) {
  const warnings: string[] = [];
  const limiter = createLimiter({
    store: sqliteStore({ directory }),
    policies,
    telemetry: { onWarning: ({ message }) => warnings.push(message) },
  });
  context.onTestFinished(() => limiter.close());
  const take = async (cost: number) => (await limiter.check({ ...request, cost })).remaining;
  return { limiter, take, warnings, directory, file: join(directory, COUNTS_FILE) };
}

/** Takes one unit in a new process, and returns the rest. */
function takeInNewProcess(directory: string): number {
  const program = `
    import { createLimiter } from "tidegate";
    import { sqliteStore } from "tidegate/sqlite";
    const store = sqliteStore({ directory: process.argv[1] });
    const limiter = createLimiter({ store, policies: ${JSON.stringify(policies)} });
    console.log(String((await limiter.check(${JSON.stringify(request)})).remaining));
    await limiter.close();`;
  const options = ["--conditions=@tidegate/source", "--input-type=module"];
  return Number(execFileSync(process.execPath, [...options, "--eval", program, directory]));
}

test("the path of a file is rejected at once", () => {
  const file = import.meta.filename;
  for (const directory of ["", ":memory:", file, undefined]) {
    assert.throws(() => sqliteStore({ directory: directory! }), {
      code: "INVALID_OPTION",
      field: "directory",
    });
  }
  assert.throws(() => sqliteStore({ file } as never), { field: "file", message: /directory/ });
});

test("the first call creates the directory, and other users cannot read the counts", async (context) => {
  const { take, directory, file } = open(context, join(temporaryFolder("sqlite"), "a", "b"));
  // Give an eager store the time to create it.
  for (let tick = 0; tick < 5; tick += 1) await new Promise(setImmediate);
  assert.equal(existsSync(dirname(directory)), false);

  assert.equal(await take(1), 99);
  const accessOfOthers = 0o077;
  for (const path of [directory, file, `${file}-wal`]) {
    assert.equal(statSync(path).mode & accessOfOthers, 0);
  }
});

test("a file that is no database stays as it is, and the warning has the path and the remedy", async (context) => {
  const { take, warnings, directory, file } = open(context);
  writeFileSync(file, "These are no counts, and they must stay as they are.");
  const expected = `${directory} is unavailable (file is not a database; delete ${COUNTS_FILE}*`;

  await eventually(async () => {
    await take(1);
    assert.ok(warnings.join().includes(expected), warnings.join());
  });
  assert.match(readFileSync(file, "utf8"), /^These are no counts/);
});

/** What an operator might delete, and its paths for a given database file. */
const DELETIONS: Record<string, (file: string) => string[]> = {
  file: (file) => [file],
  directory: (file) => [dirname(file)],
  log: (file) => [`${file}-wal`, `${file}-shm`],
};

for (const [name, pathsOf] of Object.entries(DELETIONS)) {
  // Each case starts a process, so only the first is among the quick tests.
  const tags = name === "file" ? [] : "release";

  test(`the ${name} is deleted: a running process keeps the counts, and shares them`, {
    tags,
  }, async (context) => {
    const { limiter, take, directory, file } = open(context);
    // Two more limiters miss the deletion: one makes its next call much later, and one only closes.
    const idle = open(context, directory);
    const closing = open(context, directory);
    assert.equal(await take(78), 22);
    assert.equal(await idle.take(1), 21);
    assert.equal(await closing.take(1), 20);

    // A call notices the deletion, and writes the files anew.
    for (const path of pathsOf(file)) rmSync(path, { recursive: true });
    await eventually(async () => {
      await limiter.peek(request);
      assert.ok(pathsOf(file).every(existsSync));
    });

    assert.equal(await take(1), 19);
    await closing.limiter.close();
    assert.equal(takeInNewProcess(directory), 18);
    assert.equal(await idle.take(1), 17);
    assert.equal(await take(1), 16);
  });

  test(`the ${name} is deleted, and a new process comes first: both count together`, {
    tags: "release",
  }, async (context) => {
    const { take, directory, file } = open(context);
    await take(80);

    for (const path of pathsOf(file)) rmSync(path, { recursive: true });
    assert.equal(takeInNewProcess(directory), 99, "the new process finds no counts");

    // Whichever count survives, both processes share it from now on.
    const left = await take(1);
    assert.equal(takeInNewProcess(directory), left - 1);
    assert.equal(await take(1), left - 2);
  });
}

test("a file that replaces the database does not get the old log", async (context) => {
  const backup = open(context);
  const { take, directory, file } = open(context);
  await backup.take(30);
  await backup.limiter.close();
  await take(80);

  renameSync(backup.file, file);

  // The backup has 70 units left. The old log says 20.
  assert.equal(takeInNewProcess(directory), 69);
  assert.equal(await take(1), 68);
});
