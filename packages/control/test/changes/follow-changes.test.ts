// A node applies the log of operators' changes to its limiter, also when a sync takes a change out of that log.

import assert from "node:assert/strict";
import { createLimiter, tokenBucket } from "tidegate";
import { dashboardHandleOf } from "tidegate/internal";
import { type TestContext, test } from "vitest";
import { createLogLines, createManualTimers } from "../../../server/test/service-support.ts";
import { followChanges } from "../../src/changes/follow-changes.ts";
import { singleNode } from "../../src/cluster/cluster.ts";
import { SharedClock } from "../../src/cluster/shared-clock.ts";
import { ServiceTelemetry } from "../../src/traffic/service-telemetry.ts";
import {
  block,
  catchUpAll,
  createReplica,
  MORE_THAN_FIT,
  type Replica,
  unblock,
} from "./replicas.ts";

const clusterAround = (replica: Replica) =>
  singleNode({ name: "", replica, report: async () => "" });

/** Starts a node with the policy "api". It syncs with the primary only in `catchUp()`. */
async function startNode(t: TestContext, primary: Replica) {
  const policies = { api: { limits: [tokenBucket({ capacity: 5, refill: "1/d" })] } };
  const limiter = createLimiter({ policies });
  const timers = createManualTimers();
  const rules = { validate() {}, keyForms: new Map() };
  const follower = followChanges(
    {
      configuration: { policies: {} },
      isShared: false,
      defaultCoordination: "local",
      entries: dashboardHandleOf(limiter)!.context.entries,
      telemetry: new ServiceTelemetry({}),
      timers,
      sharedClock: new SharedClock(timers),
      logger: createLogLines(),
      applied() {},
    },
    rules,
  );
  t.onTestFinished(async () => {
    await follower.stop();
    await limiter.close();
  });

  await follower.policies.setFile({ policies }, rules);
  follower.changes.follow(clusterAround(primary));
  return {
    catchUp: () => follower.changes.catchUp(),
    allows: async (key: string) => (await limiter.peek({ policy: "api", key })).allowed,
  };
}

test("an override ends when a sync drops its change", async (t) => {
  const primary = createReplica();
  primary.follow(clusterAround(primary));
  const node = await startNode(t, primary);

  // The block of "k" is kept, and that of "r" will be removed.
  await primary.update(block("kr"));
  await node.catchUp();
  assert.deepEqual([await node.allows("k"), await node.allows("r")], [false, false]);

  // The primary compacts its log before the node syncs again, so the node never receives the removal itself.
  await primary.update(unblock("r"));
  for (let count = 0; count < MORE_THAN_FIT; count += 1) await primary.update(block("b"));
  await catchUpAll([primary], { rounds: 2 });
  assert.ok(primary.log.changes.every(({ key }) => key !== "r"));

  await node.catchUp();
  assert.deepEqual([await node.allows("k"), await node.allows("r")], [false, true]);
});
