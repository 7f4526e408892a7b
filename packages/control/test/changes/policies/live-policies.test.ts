// The updates of the policies in force.

import assert from "node:assert/strict";
import { createLimiter, tokenBucket } from "tidegate";
import { dashboardHandleOf } from "tidegate/internal";
import { test, vi } from "vitest";
import { createLogLines } from "../../../../server/test/service-support.ts";
import { nextTick, systemTimers as timers } from "../../../src/base/timers.ts";
import { ChangeLog } from "../../../src/changes/change-log.ts";
import { LivePolicies } from "../../../src/changes/policies/live-policies.ts";
import { Problems } from "../../../src/changes/problems.ts";
import { SharedClock } from "../../../src/cluster/shared-clock.ts";
import { ServiceTelemetry } from "../../../src/traffic/service-telemetry.ts";

test("an edit by the code is applied once after an update has failed", async (t) => {
  const api = { limits: [tokenBucket({ capacity: 5, refill: "1/d" })] };
  const limiter = createLimiter({ policies: { api } });
  t.onTestFinished(() => limiter.close());
  const rules = { validate() {}, keyForms: new Map() };
  const policies = new LivePolicies(
    {
      configuration: { policies: {} },
      isShared: false,
      defaultCoordination: "local",
      entries: dashboardHandleOf(limiter)!.context.entries,
      telemetry: new ServiceTelemetry({}),
      timers,
      sharedClock: new SharedClock(timers),
      problems: new Problems(createLogLines(), timers),
      log: new ChangeLog("secret"),
    },
    rules,
  );
  await policies.setFile({ policies: { api } }, rules);

  const needsPeers = { api: { ...api, coordination: "gossip" } } as const;
  await assert.rejects(policies.setFile({ policies: needsPeers }, rules), {
    code: "INVALID_OPTION",
  });

  // Any repetition does nothing, because an endless one would hang the test.
  const updateCode = policies.updateCode.bind(policies);
  const repeated = vi.spyOn(policies, "updateCode").mockImplementation(() => {});
  updateCode("api", "ada");
  await nextTick(timers);

  assert.equal(repeated.mock.calls.length, 0);
});
