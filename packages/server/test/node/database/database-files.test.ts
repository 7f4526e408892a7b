import assert from "node:assert/strict";
import { DatabaseSync } from "node:sqlite";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { test } from "vitest";
import { lockFree, lockLatest } from "../../../src/node/database/database-files.ts";
import { pathOf } from "../../../src/node/database/database-paths.ts";

test("a start takes the database that started last, unless one has its name", () => {
  const folder = temporaryFolder("databases");
  for (const [index, day] of ["02", "03", "01"].entries()) {
    const database = new DatabaseSync(pathOf(folder, index + 1));
    const owner = JSON.stringify({
      name: `node-${index + 1}`,
      startedAt: `2027-01-${day}T00:00:00.000Z`,
    });
    database.exec(`CREATE TABLE meta AS SELECT 'owner' AS name, '${owner}' AS value`);
    database.close();
  }
  for (const [start, number] of [
    [() => lockLatest(folder)!, 2],
    [() => lockFree(folder, "new"), 2],
    [() => lockFree(folder, "node-3"), 3],
  ] as const) {
    const { path, lock } = start();
    lock!.close();
    assert.equal(path, pathOf(folder, number));
  }
});

test("a start takes a database whose owner cannot be read", () => {
  const folder = temporaryFolder("databases");
  const database = new DatabaseSync(pathOf(folder, 1));
  database.exec(`CREATE TABLE meta AS SELECT 'owner' AS name, '{"name":' AS value`);
  database.close();

  for (const start of [() => lockLatest(folder), () => lockFree(folder, "new")]) {
    const locked = start();
    locked?.lock?.close();
    assert.equal(locked?.path, pathOf(folder, 1));
  }
});
