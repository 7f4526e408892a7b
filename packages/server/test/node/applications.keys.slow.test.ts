// An application is a program with its own limiter that has joined the dashboard. These tests cover how the dashboard
// explains and changes the state of one key, Eve's, in a policy of an application. startApplication() starts a real
// limiter, and publish() writes its publication to Redis by hand. The policy `api` has a capacity of 5.

import assert from "node:assert/strict";
import { calendarWindow, type PolicyOptions, tokenBucket } from "tidegate";
import { eventually } from "tidegate-test-support/eventually";
import { runAtMost } from "tidegate-test-support/run-at-most";
import { describe, type TestContext, test } from "vitest";
import { api, EVE, SUITE_OPTIONS, startDashboard, withCapacity } from "./dashboard-support.ts";

const BLOCK_EVE = { key: "eve", blocked: true };

runAtMost(3);

describe("explain", SUITE_OPTIONS, () => {
  const regions = { eu: 1, us: 1 };
  // For each of these causes, the dashboard cannot know the count of a key, or its limit.
  const publicationsByCause = {
    local: { policies: { api: { ...withCapacity(5), coordination: "local" } } },
    gossip: { policies: { api: { ...withCapacity(5), coordination: "gossip" } } },
    region: { region: "eu", policies: { api: { ...api, regions } } },
    hashTag: { policies: { api }, hasHashTag: true },
    setOverride: { policies: { api }, setsOverrides: ["api"] },
  };

  test("shows the grants of a key's last check, and an operator's grant adds to them", async (t) => {
    const { node, startApplication } = await startDashboard(t);
    const limits = [calendarWindow({ limit: 100, per: "year" })];
    const limiter = await startApplication({ policies: { api: { limits, timeout: "1s" } } });
    const grants = ["a", "b"].map((id) => limiter.prepareGrant(EVE, { id, units: 5 }));
    const checkLimit = async (cost: number) =>
      (await limiter.check({ ...EVE, grants, cost })).limit;

    assert.equal(await checkLimit(104), 110);
    assert.partialDeepStrictEqual(await node.explain(EVE), {
      allowed: true,
      limits: [{ limit: 110, granted: 10, used: 104, remaining: 6 }],
    });
    const other = await node.explain({ ...EVE, key: "other" });
    assert.partialDeepStrictEqual(other.limits, [{ limit: 100, used: 0 }]);

    // The request has a grant with the id "b" too. It counts once.
    for (const grant of [
      { id: "b", units: 5 },
      { id: "c", units: 20 },
    ]) {
      await node.call("POST", "/policies/api/grants", { key: EVE.key, ...grant });
    }
    await eventually(async () => assert.equal(await checkLimit(0), 130));
    await checkLimit(1);
    assert.partialDeepStrictEqual((await node.explain(EVE)).limits, [{ limit: 130, used: 105 }]);
  });

  for (const [cause, publication] of Object.entries(publicationsByCause)) {
    test(`has no numbers with ${cause}, but shows a block`, async (t) => {
      const { node, publish } = await startDashboard(t);
      await publish({ version: 1, ...publication });

      const { summary, allowed, retryAfterMs, limits } = await eventually(() => node.explain(EVE));
      assert.match(summary, new RegExp(`^Unknown: .*${cause}`));
      assert.equal(allowed, undefined);
      assert.equal(retryAfterMs, undefined);
      assert.deepEqual(limits, []);

      const reset = await node.call("POST", "/policies/api/reset", { key: "eve" });
      assert.deepEqual(reset.before, []);

      await node.override(BLOCK_EVE);
      assert.equal((await node.explain(EVE)).allowed, false);
    });
  }

  test("has only an upper bound under hybrid, also for a policy of the file", async (t) => {
    const hybrid = { ...api, coordination: "hybrid" } as const;
    const { node, startApplication } = await startDashboard(t, { policies: { own: hybrid } });
    await startApplication({ policies: { api: hybrid } });

    for (const policy of ["api", "own"]) {
      const { summary, freshness } = await node.explain({ ...EVE, policy });
      assert.match(summary, /has at most 5 of 5 left/);
      assert.match(freshness, /The numbers are estimates/);
    }
  });

  for (const coordination of ["central", "hybrid"] as const) {
    test(`has the numbers of a ${coordination} policy in its region, until Redis is down`, async (t) => {
      const { node, redis, startApplication } = await startDashboard(t, { region: "eu" });
      const policy = {
        ...api,
        ...withCapacity(10),
        regions,
        coordination,
        onStoreFailure: "share",
      } as const;
      const limiter = await startApplication({ region: "eu", policies: { api: policy } });

      await limiter.check({ ...EVE, cost: 5 });
      await limiter.close();

      // The region has half of the 10 units.
      assert.match((await node.explain(EVE)).summary, /^Denied: .* 0 of 5 left/);

      await redis.stop();
      assert.match((await node.explain(EVE)).summary, /^Unknown: .*Redis/);
    });
  }
});

const BURST = 5;
const MONTH = 1_000;
const GRANT = 500;
const limits = [
  tokenBucket({ name: "burst", capacity: BURST, refill: "1/1d" }),
  calendarWindow({ name: "month", limit: MONTH, per: "month" }),
];

/** Starts an application with this policy, in which Eve has used up her burst. */
async function startWithEmptyBurst(t: TestContext, policy: PolicyOptions) {
  const { node, startApplication } = await startDashboard(t);
  const limiter = await startApplication({
    policies: { api: policy, other: api },
    telemetry: { onWarning() {} },
  });
  await limiter.check({ ...EVE, cost: BURST });

  /** Calls the admin API for Eve, and returns its summary. */
  const post = async (action: string, fields = {}) =>
    (await node.call("POST", `/policies/api/${action}`, { key: "eve", ...fields })).summary;

  async function grantAndResetBurst() {
    assert.equal((await limiter.check(EVE)).allowed, false);
    await post("grants", { units: GRANT });
    return post("reset", { limit: "burst" });
  }

  /** One unblock must end both an override and a block of the limiter. */
  async function blockByOverrideAndUnblock() {
    await node.override(BLOCK_EVE);
    await post("unblock");
  }

  async function assertSecondBurstIsAllowed() {
    await eventually(async () => assert.ok((await limiter.check({ ...EVE, cost: BURST })).allowed));
    await eventually(async () =>
      assert.partialDeepStrictEqual((await limiter.usage(EVE)).limits, [
        { used: BURST },
        { limit: MONTH + GRANT, used: 2 * BURST },
      ]),
    );
  }

  return {
    limiter,
    post,
    grantAndResetBurst,
    blockByOverrideAndUnblock,
    assertSecondBurstIsAllowed,
  };
}

describe(
  "a grant, the reset of one limit and an unblock reach an application",
  SUITE_OPTIONS,
  () => {
    test("with a central policy", async (t) => {
      const eve = await startWithEmptyBurst(t, { ...api, limits, coordination: "central" });
      assert.match(await eve.post("unblock"), /"burst" is still used up/);
      await eve.limiter.block(EVE, "1h");

      assert.match(await eve.grantAndResetBurst(), /stays blocked/);
      await eve.blockByOverrideAndUnblock();

      await eve.assertSecondBurstIsAllowed();
    });

    test("with a hybrid policy, where only an override can block a key", async (t) => {
      const eve = await startWithEmptyBurst(t, { ...api, limits, coordination: "hybrid" });
      assert.match(await eve.post("unblock"), /"burst" is still used up/);

      await eve.grantAndResetBurst();
      await eve.blockByOverrideAndUnblock();

      await eve.assertSecondBurstIsAllowed();
    });

    test("with a local policy", async (t) => {
      const eve = await startWithEmptyBurst(t, { limits, coordination: "local" });
      await eve.limiter.block(EVE, "1h");

      await eve.grantAndResetBurst();
      await eve.blockByOverrideAndUnblock();

      await eve.assertSecondBurstIsAllowed();
    });
  },
);
