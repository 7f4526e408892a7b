// A node applies the log of operators' changes to its limiter, also when a sync takes a change out of that log.

import assert from "node:assert/strict";
import { createLimiter, tokenBucket } from "tidegate";
import { dashboardHandleOf } from "tidegate/internal";
import { type TestContext, test } from "vitest";
import { createLogLines, createManualTimers } from "../../../server/test/service-support.ts";
import { atOnce } from "../../src/base/slices.ts";
import { ChangeLog } from "../../src/changes/change-log.ts";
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
import { atMinute, planChange } from "./support.ts";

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

test("a node without the hasher applies the removal of a block that names the key by its hash", async (t) => {
  const primary = createReplica();
  primary.follow(clusterAround(primary));
  const ofKey = (key: string) => (key === "p" ? "hash of p" : key);
  primary.log.setHashers(new Map([["api", { id: "", ofKey, ofOverride: ofKey } as never]]));
  const early = await startNode(t, primary);

  await primary.update(block("p"));
  await early.catchUp();
  assert.equal(await early.allows("p"), false);

  await primary.update(unblock(["hash of p"]));
  const late = await startNode(t, primary);
  await Promise.all([early.catchUp(), late.catchUp()]);
  assert.deepEqual([await early.allows("p"), await late.allows("p")], [true, true]);
});

for (const order of ["in order", "in reverse"]) {
  test(`a compaction drops a block with its removal under another key, if they arrive ${order}`, () => {
    const plain = {
      ...planChange("p", "", 1),
      kind: "override",
      after: { blocked: true },
    } as const;
    const removal = { ...plain, id: "2", key: "hash of p", at: atMinute(2), replaces: plain.id };
    const changes = [plain, { ...removal, isSet: false, after: null }];
    const log = new ChangeLog("");
    for (const change of order === "in order" ? changes : changes.toReversed()) log.add(change);
    assert.equal(log.latest(plain), undefined);

    atOnce(log.drop((change) => log.obsoleteAtMs(change) <= Date.parse(atMinute(2))));

    assert.deepEqual(log.changes, []);
  });
}
