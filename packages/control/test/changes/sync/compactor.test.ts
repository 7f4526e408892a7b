// When the history of the log is dropped. shared-log.peers.slow.test.ts tests what is left of it.

import assert from "node:assert/strict";
import { test } from "vitest";
import { ChangeLog } from "../../../src/changes/change-log.ts";
import { POLL_MS } from "../../../src/cluster/cluster.ts";
import { planChange, shareLog } from "../support.ts";

const CHANGES = 40;
const POLLS_IN_HALF_A_MINUTE = 30_000 / POLL_MS;

/** Returns a log in which one key has changed its plan many times. */
function createHistory(): ChangeLog {
  const log = new ChangeLog("secret");
  for (let minute = 0; minute < CHANGES; minute += 1) log.add(planChange("ann", "pro", minute));
  return log;
}

test("a history that is too large stays for half a minute, so that other nodes can restore lost changes", async () => {
  const log = createHistory();
  const shared = shareLog(log, { historyBytes: log.bytes / 2 });

  for (let poll = 0; poll < POLLS_IN_HALF_A_MINUTE; poll += 1) await shared.catchUp();
  assert.equal(shared.log.changes.length, CHANGES);

  await shared.catchUp();
  assert.ok(shared.log.changes.length < CHANGES / 2, `${shared.log.changes.length} changes`);
});

test("a history within its bound stays", async () => {
  const log = createHistory();
  // The change in force fills the log up to the bound, but is no history.
  const shared = shareLog(log, { historyBytes: log.bytes, gracePolls: 1 });

  for (let poll = 0; poll < 3; poll += 1) await shared.catchUp();

  assert.equal(shared.log.changes.length, CHANGES);
});
