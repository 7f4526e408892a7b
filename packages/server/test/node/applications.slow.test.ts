// An application is a program with its own limiter, which publishes its policies to Redis. These tests cover which of
// them the dashboard shows, and what it warns about. startApplication() starts a real limiter. publish() writes a
// publication of "shop" by hand, in which a higher version has started later. The policy `api` has a capacity of 5.

import assert from "node:assert/strict";
import { eventually } from "tidegate-test-support/eventually";
import { runAtMost } from "tidegate-test-support/run-at-most";
import { describe, test } from "vitest";
import { createConfiguration } from "../../src/configuration.ts";
import { startNode } from "../frontends/admin/support.ts";
import { api, EVE, SUITE_OPTIONS, startDashboard, withCapacity } from "./dashboard-support.ts";

const NO_WARNINGS = /^$/;
const STOPPED_AFTER_SECONDS = 30;
const DAY_SECONDS = 86_400;
const BLOCK_EVE = { key: "eve", blocked: true };

runAtMost(3);

describe("the publications of applications", SUITE_OPTIONS, () => {
  test("the newest version that runs is shown, also after a rollback", async (t) => {
    const { node, publish, waitForCapacities, waitForWarnings } = await startDashboard(t);
    await assert.rejects(node.explain(EVE), /No application has joined/);

    const newer = { version: 2, policies: { api: withCapacity(7), added: api } };
    await publish(newer);
    await publish({ version: 1, policies: { api } });
    await waitForWarnings(/processes of shop have different versions of `api`/);
    await waitForCapacities({ api: 7, added: 5 });
    assert.match((await node.explain(EVE)).summary, /^Unknown: .*different versions/);
    await node.override(BLOCK_EVE, "added");

    // The policy "added" of the stopped version may belong to a job that runs again, so its block is no problem.
    await publish({ ...newer, silentSeconds: STOPPED_AFTER_SECONDS });
    await waitForCapacities({ api: 5, added: 5 });
    await waitForWarnings(NO_WARNINGS);
    assert.equal((await node.explain({ ...EVE, policy: "added" })).code!.isRunning, false);
  });

  test("the defaults of an application apply and are shown, also after a change", async (t) => {
    const { node, startApplication } = await startDashboard(t, {
      policies: { own: withCapacity(1) },
    });
    const limiter = await startApplication({ policies: { api: withCapacity(5) } });
    const ofApplication = { timeoutMs: 250, onStoreFailure: "local" };
    const shown = async (policy: string) =>
      (await node.policies()).find(({ name }) => name === policy);

    assert.partialDeepStrictEqual(limiter.describe("api"), ofApplication);
    assert.partialDeepStrictEqual(await shown("api"), ofApplication);
    assert.partialDeepStrictEqual(await shown("own"), { timeoutMs: 50, onStoreFailure: "local" });

    await node.call("PUT", "/policies/api", { definition: withCapacity(7) });

    await eventually(() => assert.equal(limiter.describe("api").limits[0]!.limit, 7));
    assert.partialDeepStrictEqual(limiter.describe("api"), ofApplication);
    assert.partialDeepStrictEqual(await shown("api"), ofApplication);
  });

  test("the status describes an outage by the defaults that apply", async (t) => {
    const { node, redis, publish, waitForCapacities } = await startDashboard(t, {
      policies: { own: withCapacity(1) },
    });
    await publish({ version: 1, policies: { api } });
    await waitForCapacities({ api: 5, own: 1 });

    await redis.stop();

    await eventually(async () => {
      const { degraded } = await node.status();
      assert.match(degraded.join(), /`(own|api)`, `(own|api)` are counted by each node/);
    });
  });

  test("two applications may share a policy, but a difference is reported", async (t) => {
    const { publish, waitForWarnings } = await startDashboard(t);

    await publish({ version: 1, policies: { api, login: api } });
    await publish({ version: 2, application: "blog", policies: { api, login: withCapacity(1) } });

    await waitForWarnings(/^blog.*shop define `login` differently.*$/);
  });

  test("a wrong policy and a newer format block no other policy", async (t) => {
    const { publish, waitForCapacities, waitForWarnings } = await startDashboard(t);

    await publish({ version: 1, policies: { wrong: { ...api, discount: 1 }, empty: null, api } });
    await publish({ version: 2, format: 2, policies: { newer: api } });

    await waitForWarnings(/upgrade the dashboard\ncannot show `wrong` of shop: .*discount/);
    await waitForCapacities({ api: 5 });
  });

  test("the policies of a stopped application are marked, and expire after a week", async (t) => {
    const { node, publish, waitForCapacities } = await startDashboard(t);
    await publish({ version: 1, policies: { api }, silentSeconds: STOPPED_AFTER_SECONDS });
    await waitForCapacities({ api: 5 });

    assert.match((await node.override(BLOCK_EVE)).summary, /only once a process/);
    assert.match((await node.explain(EVE)).freshness, /No process of shop/);

    await publish({ version: 1, policies: { api }, silentSeconds: 8 * DAY_SECONDS });
    await waitForCapacities({});
  });
});

describe("published policies beside the service's own", SUITE_OPTIONS, () => {
  test("a new policy has a caveat, because no application follows it", async (t) => {
    const { node, startApplication } = await startDashboard(t);
    await startApplication();

    const { summary } = await node.call("PUT", "/policies/apo", { definition: api });

    assert.match(summary, /but no connected application/);
  });

  test("the metrics have no series for a policy that only applications check", async (t) => {
    const { node, startApplication } = await startDashboard(t);
    await startApplication();
    const metricsUrl = `http://127.0.0.1:${node.service.addresses.admin.port}/metrics`;
    const scrape = async () => (await fetch(metricsUrl)).text();

    assert.doesNotMatch(await scrape(), /policy="api"/);

    await node.check("eve");
    assert.match(await scrape(), /request_total\{policy="api".* 1\n/);
  });

  test("a policy of the file hides a published one of its name, until a reload removes it", async (t) => {
    const { node, redis, publish, waitForCapacities } = await startDashboard(t);
    const reloadWith = async (policies: object) => {
      const configuration = await createConfiguration({
        store: redis.url,
        applications: true,
        policies,
      });
      await node.service.reload({ configuration });
    };
    await publish({ version: 1, policies: { api, login: api } });
    await waitForCapacities({ api: 5, login: 5 });

    await reloadWith({ api: withCapacity(9) });
    await waitForCapacities({ api: 9, login: 5 });

    await reloadWith({});
    await waitForCapacities({ api: 5, login: 5 });
  });

  test("a service, a dashboard and an application do not warn about each other", async (t) => {
    const { node: dashboard, redis, startApplication, waitForWarnings } = await startDashboard(t);
    await startApplication({ policies: { api, login: api } });
    await dashboard.override(BLOCK_EVE);
    await dashboard.call("PUT", "/policies/login", { definition: withCapacity(9) });

    const service = await startNode(t, { store: redis.url, policies: { own: api } });
    await eventually(() => service.override(BLOCK_EVE, "own"));
    await eventually(() => assert.rejects(service.explain(EVE), /Set applications: true/));

    // All three have applied the three changes: two blocks and a policy.
    await eventually(async () => {
      const revisions = (await dashboard.status()).nodes.map(({ revision }) => revision);
      assert.deepEqual(revisions, [3, 3, 3]);
    });
    await waitForWarnings(NO_WARNINGS);
    const logged = JSON.stringify([dashboard.log.lines, service.log.lines]);
    assert.doesNotMatch(logged, /no longer exists|was edited/);

    const { summary } = await dashboard.call("DELETE", "/policies/login", {});
    assert.match(summary, /^as in the code: burst of 5/);
  });
});
