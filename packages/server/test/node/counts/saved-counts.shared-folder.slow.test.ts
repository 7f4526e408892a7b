// Several services may keep their counts in one directory. Each has an SQLite file of its own, in which it records
// itself as the owner once it has its ports.
// open() stands for the start of a service, and saves only on save() and close(). take(key) uses one unit.
// withThreeKeys() returns a database in which a, b and c have used 5 each.

import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { test } from "vitest";
import { sleep, systemTimers } from "../../../../control/src/base/timers.ts";
import { Database } from "../../../src/node/database/database.ts";
import { restart } from "./restart.ts";
import { open, query, withThreeKeys } from "./support.ts";

test("services start in turn, so that one without the counts cannot take the port", async () => {
  const directory = temporaryFolder("admin");
  const takeStartLock = () => query(join(directory, "start-lock"), "BEGIN EXCLUSIVE");
  const [first, second] = [new Database(), new Database()];
  await first.lockStart(directory);
  await first.open(directory, "");

  const turn = second.lockStart(directory);
  assert.equal(await Promise.race([turn, sleep(300, systemTimers).then(() => "waits")]), "waits");

  // Recording the owner is the last step of a start, and releases the lock.
  await first.setOwner({});
  await turn;
  await second.close();
  assert.doesNotThrow(takeStartLock);
  await first.close();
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

test("a second service that stops before it has become an owner leaves no database behind", async () => {
  const { directory } = await withThreeKeys();
  const running = await open(directory);

  await restart(directory);
  await running.close();

  assert.ok(!existsSync(join(directory, "tidegate-2.db")));
});
