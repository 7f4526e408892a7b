// A batch of overrides records no change for a key that already has the requested value. If an earlier change of that
// key arrives afterwards from another node, it would win. So a node remembers its recent batches, and repeats them for
// such keys, with their original time. Here the batch has set the plan "pro" at minute 5, and changes from minutes 4
// and 6 arrive at minute 30.

import assert from "node:assert/strict";
import { createLimiter, tokenBucket } from "tidegate";
import { contextOf } from "tidegate/internal/service";
import { type Change, ChangeLog } from "tidegate-control";
import { onTestFinished, test } from "vitest";
import { LivePolicies } from "../../../../control/src/changes/policies/live-policies.ts";
import { Problems } from "../../../../control/src/changes/problems.ts";
import { SharedClock } from "../../../../control/src/cluster/shared-clock.ts";
import { ServiceTelemetry } from "../../../../control/src/traffic/service-telemetry.ts";
import { atMinute, planChange, shareLog } from "../../../../control/test/changes/support.ts";
import { RecentBatches } from "../../../src/node/changes/recent-batches.ts";
import { createLogLines, createManualTimers } from "../../service-support.ts";

const BATCH_MINUTE = 5;
const NOW_MS = Date.parse(atMinute(30));

/** Returns the policy "api" with three plans. Repeating a batch needs it, but its limits do not matter here. */
async function createPolicies(log: ChangeLog): Promise<LivePolicies> {
  const limits = [tokenBucket({ capacity: 5, refill: "1/d" })];
  const api = { limits, plans: { free: limits, pro: limits, team: limits } };
  const configuration = { policies: { api } };
  const rules = { validate() {}, keyForms: new Map() };
  const timers = createManualTimers();
  const limiter = createLimiter(configuration);
  onTestFinished(() => limiter.close());

  const policies = new LivePolicies(
    {
      configuration,
      isShared: false,
      defaultCoordination: "local",
      entries: contextOf(limiter).entries,
      telemetry: new ServiceTelemetry({}),
      timers,
      sharedClock: new SharedClock(timers),
      problems: new Problems(createLogLines(), timers),
      log,
    },
    rules,
  );
  await policies.setFile(configuration, rules);
  return policies;
}

/** Returns a node that remembers a batch, which has put the keys on the plan "pro". */
async function createNode(keys: readonly string[]) {
  const shared = shareLog(new ChangeLog("secret"));
  const policies = await createPolicies(shared.log);
  const batches = new RecentBatches();
  batches.add({
    at: atMinute(BATCH_MINUTE),
    bytes: 0,
    // A real batch works in steps, so this is a generator.
    *buildEdits({ revision }) {
      yield;
      const edit = { policy: "api", cells: { plan: { plan: "pro" } }, revision };
      return keys.map((key) => ({ ...edit, key, author: "", caller: "", reason: "" }));
    },
  });

  return {
    /** Adds changes of another node to the log, and repeats the batch if it is due. */
    async receive(...changes: Change[]) {
      for (const change of changes) shared.log.add(change);
      batches.arrived(changes);
      await batches.repeat(shared, policies, NOW_MS);
    },
    /** Returns the values of all changes of a key, in the order of their arrival. */
    historyOf: (key: string) =>
      shared.log.changes.filter((change) => change.key === key).map(({ after }) => after),
    latestOf: (key: string) => shared.log.cellsOf("api", key, NOW_MS)[0]?.value,
  };
}

test("a batch is repeated over an earlier change, but not over a later one that arrives with it", async () => {
  const { receive, historyOf, latestOf } = await createNode(["ann", "bob"]);

  await receive(
    planChange("ann", "free", BATCH_MINUTE - 1),
    planChange("bob", "team", BATCH_MINUTE + 1),
  );

  assert.deepEqual(latestOf("ann"), { plan: "pro" });
  assert.deepEqual(historyOf("bob"), [{ plan: "team" }]);
});

test("a repeated batch keeps its time, so a later change wins even if it arrives last", async () => {
  const { receive, latestOf } = await createNode(["ann"]);
  await receive(planChange("ann", "free", BATCH_MINUTE - 1));
  assert.deepEqual(latestOf("ann"), { plan: "pro" });

  await receive(planChange("ann", "team", BATCH_MINUTE + 1));

  assert.deepEqual(latestOf("ann"), { plan: "team" });
});
