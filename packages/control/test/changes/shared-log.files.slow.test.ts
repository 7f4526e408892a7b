// A node without Redis saves the log of operators' changes in its database file, and reads it at its next start. Every
// change here blocks a key of one letter, so the log "abc" has three changes.

import assert from "node:assert/strict";
import { rm } from "node:fs/promises";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { test } from "vitest";
import { SavedChanges } from "../../../server/src/node/changes/saved-changes.ts";
import { Database } from "../../../server/src/node/database/database.ts";
import { singleNode } from "../../src/cluster/cluster.ts";
import {
  block,
  catchUpAll,
  createReplica,
  keysOf,
  MORE_THAN_FIT,
  type Replica,
} from "./replicas.ts";

const openSavedChanges = async (folder: string) =>
  new SavedChanges(await new Database().open(folder, ""));

/** Starts the replica of a single node, with the changes that are saved in `folder`. */
async function openReplica(folder: string) {
  const database = await new Database().open(folder, "");
  const file = new SavedChanges(database);
  const replica = createReplica(file, await file.read());
  replica.follow(singleNode({ name: "", replica, report: async () => "" }));
  return Object.assign(replica, { database });
}

const keysSavedIn = async (folder: string) => keysOf((await openReplica(folder)).log);

/** Blocks `key` until the history is overfull. Then one poll plans the compaction, and another carries it out. */
async function overfillAndCompact(replica: Replica, key: string) {
  for (let count = 0; count < MORE_THAN_FIT; count += 1) await replica.update(block(key));
  await catchUpAll([replica], { rounds: 2 });
}

test("the database gets a row for a change, ignores an unfinished one, and survives its deletion", async () => {
  const folder = temporaryFolder("admin");
  const original = await openReplica(folder);
  await original.update(block("ab"));
  await original.update(block("c"));
  await original.database.write(["INSERT INTO changes VALUES (3, 'unfinished')"]);
  await original.database.close();

  const restarted = await openReplica(folder);
  await rm(restarted.database.path);
  await restarted.update(block("d"));
  await restarted.update(block("e"));
  await overfillAndCompact(restarted, "e");
  await restarted.database.close();

  assert.match(await keysSavedIn(folder), /^abcde{5,15}$/);
});

for (const { fault, sql } of [
  { fault: "missing", sql: "DELETE FROM changes WHERE id = 2" },
  { fault: "altered", sql: `UPDATE changes SET page = replace(page, '"c"', '"d"')` },
]) {
  test(`a database is damaged if a confirmed change is ${fault}`, async () => {
    const folder = temporaryFolder("admin");
    const replica = await openReplica(folder);
    await replica.update(block("ab"));
    await replica.update(block("c"));

    await replica.database.write([sql]);
    await replica.database.close();

    await assert.rejects(openReplica(folder), /damaged.* Restore it/);
  });
}

test("writers that share a folder lose no change, and bring no dropped one back", async () => {
  const folder = temporaryFolder("admin");
  const compacting = await openReplica(folder);
  await compacting.update(block("e"));
  const outdated = await openReplica(folder);

  await overfillAndCompact(compacting, "e");
  await outdated.update(block("z"));

  assert.equal(await keysSavedIn(folder), `${keysOf(compacting.log)}z`);
});

test("a node that stops saves the changes that it has just received", async () => {
  const folder = temporaryFolder("admin");
  const primary = createReplica();
  const follower = createReplica(await openSavedChanges(folder));
  const cluster = singleNode({ name: "", replica: primary, report: async () => "" });
  primary.follow(cluster);
  follower.follow(cluster);

  await primary.update(block("a"));
  // An update without changes only makes the follower catch up.
  await follower.update(block([]));
  await follower.stop();

  const file = await openSavedChanges(folder);
  assert.equal(keysOf((await file.read())!), "a");
});
