import assert from "node:assert/strict";
import { DatabaseSync } from "node:sqlite";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { test } from "vitest";
import { lockFree, lockLatest } from "../../../src/node/database/database-files.ts";
import { pathOf } from "../../../src/node/database/database-paths.ts";

/** Creates a database whose last owner was "node-NUMBER". */
function createDatabase(folder: string, number: number, startDay: string): void {
  const database = new DatabaseSync(pathOf(folder, number));
  const owner = JSON.stringify({ name: `node-${number}`, startedAt: `${startDay}T00:00:00.000Z` });
  database.exec(`CREATE TABLE meta AS SELECT 'owner' AS name, '${owner}' AS value`);
  database.close();
}

test("a start takes the database that started last, unless one has its name", () => {
  const folder = temporaryFolder("databases");
  createDatabase(folder, 1, "2027-01-02");
  createDatabase(folder, 2, "2027-01-03");
  createDatabase(folder, 3, "2027-01-01");

  for (const { start, expected } of [
    { start: () => lockLatest(folder)!, expected: 2 },
    { start: () => lockFree(folder, "new"), expected: 2 },
    { start: () => lockFree(folder, "node-3"), expected: 3 },
  ]) {
    const { path, lock } = start();
    lock!.close();

    assert.equal(path, pathOf(folder, expected));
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
