// A client cannot count the policies of a newer service if one has an unknown algorithm. In an outage it then only
// allows or denies, by the catalog's descriptions of the limits. The tests compare such a client with a current one.

import assert from "node:assert/strict";
import type { CheckRequest, Warning } from "tidegate";
import { type TestContext, test } from "vitest";
import { ALL_PERMISSIONS } from "../../server/test/frontend-support.ts";
import { AI, API, connect, decide, POLICIES, SHARED, serve, upTo } from "./support.ts";

/** Starts a service, and connects a client of each kind. Both have the catalog, and share a `network`. */
async function connectBoth(t: TestContext) {
  const api = { ...POLICIES.api, onStoreFailure: "allow" } as const;
  const ai = { ...POLICIES.ai, onStoreFailure: "deny" } as const;
  const inShadowMode = { ...POLICIES.strict, shadow: true };
  const { url } = await serve(t, {
    ...ALL_PERMISSIONS,
    policies: { ...POLICIES, api, ai, trial: inShadowMode },
  });

  const network = { isUp: true };
  const send = (to: string, init: RequestInit) =>
    network.isUp ? fetch(to, init) : Promise.reject(new Error("the network is down"));
  async function sendToNewerService(to: string, init: RequestInit) {
    const reply = JSON.parse(await (await send(to, init)).text());
    if (reply.catalog) reply.catalog.policies.jobs.limits[0].algorithm = "new";
    return Response.json(reply);
  }
  const warnings: Warning[] = [];
  const telemetry = { onWarning: (warning: Warning) => void warnings.push(warning) };

  const outdated = connect(t, { url, fetch: sendToNewerService, telemetry });
  const current = connect(t, { url, fetch: send });
  await Promise.all([outdated.ping(), current.ping()]);
  return { outdated, current, network, warnings };
}

test("the client warns, and in an outage keeps denials but counts nothing", async (t) => {
  const { outdated, network, warnings } = await connectBoth(t);
  assert.partialDeepStrictEqual(warnings, [{ code: "TIDEGATE_CLIENT_OUTDATED" }]);
  const blocked = { ...API, key: "mallory" };
  await outdated.check(blocked);

  network.isUp = false;
  const decision = await outdated.check(SHARED);
  assert.partialDeepStrictEqual(decision, { allowed: true, source: "fail-open", limit: 4 });
  assert.equal(await decide(outdated, blocked), "cache denies");
});

test("descriptions, allow and deny are the same as with a limiter", async (t) => {
  const { outdated, current, network } = await connectBoth(t);
  const withOwnLimits = { ...API, limits: upTo(7) };
  await outdated.check(withOwnLimits);
  assert.deepEqual(
    outdated.describe("api", "ada", withOwnLimits),
    current.describe("api", "ada", withOwnLimits),
  );

  network.isUp = false;
  const requests: CheckRequest[] = [AI, { ...AI, plan: "pro" }];
  for (const policy of ["api", "strict", "trial"]) {
    for (const cost of [0, 1, 5]) requests.push({ policy, key: "ada", cost });
  }
  for (const request of requests) {
    const { policy, key } = request;
    assert.deepEqual(
      outdated.describe(policy!, key, request),
      current.describe(policy!, key, request),
    );
    assert.deepEqual(
      await outdated.check(request),
      await current.check(request),
      JSON.stringify(request),
    );
  }

  await assert.rejects(outdated.check({ ...API, policy: "apo" }), {
    code: "UNKNOWN_POLICY",
  });
  await assert.rejects(outdated.check({ ...AI, plan: "gold" }), { field: "plan" });
});

test("failing open allows a cost above the limit, since the key may have an override", async (t) => {
  const { outdated, current, network } = await connectBoth(t);
  network.isUp = false;
  const large = { ...API, cost: 1_000_000 };

  for (const client of [outdated, current]) {
    const answers = [client.check(large), client.check([large, API]), client.peek(large)];
    for (const decision of await Promise.all([...answers, client.schedule(large)])) {
      assert.partialDeepStrictEqual(decision, { allowed: true, source: "fail-open" });
    }
  }
});
