// The log of changes in a database on a real disk.

import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import { ChangeLog } from "tidegate-control";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { test } from "vitest";
import { atMinute, planChange } from "../../../../control/test/changes/support.ts";
import { SavedChanges } from "../../../src/node/changes/saved-changes.ts";
import { Database } from "../../../src/node/database/database.ts";

test("a restart keeps the time up to which changes were shared, but not the missing peers", async (t) => {
  const database = await new Database().open(temporaryFolder("admin"), "");
  t.onTestFinished(() => database.close());
  const log = new ChangeLog("secret");
  log.add(planChange("ann", "pro", 3));
  log.delivery.noteMissing("far", atMinute(1));
  log.delivery.noteShared(atMinute(2));

  await new SavedChanges(database).save(log);

  const { delivery } = (await new SavedChanges(database).read())!;
  assert.deepEqual([delivery.sharedAt, delivery.isMissing("far")], [atMinute(2), false]);
});

test("after the database was deleted, the next save writes the whole log again", async (t) => {
  const database = await new Database().open(temporaryFolder("admin"), "");
  t.onTestFinished(() => database.close());
  const file = new SavedChanges(database);
  const log = new ChangeLog("secret");
  log.add(planChange("ann", "pro", 0));
  await file.save(log);

  rmSync(database.path);
  log.add(planChange("bob", "pro", 1));
  await file.save(log);

  const saved = await new SavedChanges(database).read();
  assert.deepEqual(saved?.changes, log.changes);
});
