// With `chargeDenied`, a cost that an Envoy descriptor names is counted even if the request is denied. ask() returns
// the code and the remaining units of each descriptor, such as "OK 2, OVER_LIMIT 0". In serveEdge(), a user has 3
// units, a team has 10, and the user "bot" is blocked.

import assert from "node:assert/strict";
import { freePort } from "tidegate-test-support/free-port";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { extendTimeouts } from "tidegate-test-support/timeouts";
import { describe, type TestContext, test } from "vitest";
import { costing, limitsOf, serveEdge } from "./edge-service.ts";
import { serveFiles } from "./support.ts";

test("chargeDenied takes the named costs of a denied request", async (context) => {
  const { ask } = await serveEdge(context, { domain: { chargeDenied: true } });

  assert.equal(
    await ask(costing("user=ann", 4), costing("team=a", 4), "team=b"),
    "OVER_LIMIT 0, OK 6, OK 10",
  );

  await ask("user=bot", costing("team=a", 2));
  assert.equal(await ask("user=ann", "team=a"), "OVER_LIMIT 0, OK 4");
});

const LIMIT = 10_000;
const WITH_STORE = { timeout: "1s", onStoreFailure: "local" };

async function startStore(context: TestContext) {
  const redis = await startRedis();
  context.onTestFinished(() => redis.stop());
  return redis.url;
}

/** Starts a service with these sections and options of its policy, and races a denied cost with another call. */
async function assertNoChargeIsLost(context: TestContext, { sections = {}, policy = {} } = {}) {
  context.onTestFinished(extendTimeouts());
  const edge = { chargeDenied: true, descriptors: [{ key: "user", policy: "user" }] };
  const file = {
    policies: { user: { limits: limitsOf(LIMIT), ...policy } },
    envoy: { domains: { edge } },
    ...sections,
  };
  const { ask } = await serveFiles(context, { "tidegate.yaml": JSON.stringify(file) });

  for (let index = 0; index < 20; index += 1) {
    const user = `user=${index}`;
    await ask(costing(user, LIMIT - 1_000));

    // The 5,000 are denied while another call is in flight. If they were lost, about 1,000 would be left.
    await Promise.all([ask(costing(user, 5_000)), ask(user)]);

    assert.equal(await ask(user), "OVER_LIMIT 0");
  }
}

describe("chargeDenied loses no charge beside another call", () => {
  test("in memory", (context) => assertNoChargeIsLost(context));

  for (const coordination of ["central", "hybrid"]) {
    test(`under ${coordination}`, { skip: withoutRedis }, async (context) => {
      const sections = { store: await startStore(context), coordination };
      await assertNoChargeIsLost(context, { sections, policy: WITH_STORE });
    });
  }

  test("under gossip", async (context) => {
    const port = await freePort();
    const peers = { members: [`127.0.0.1:${port}`], port, secret: "a-secret-for-this-test" };
    await assertNoChargeIsLost(context, { sections: { coordination: "gossip", peers } });
  });

  test("in an outage", async (context) => {
    await assertNoChargeIsLost(context, {
      sections: { store: "redis://127.0.0.1:1" },
      policy: WITH_STORE,
    });
  });
});
