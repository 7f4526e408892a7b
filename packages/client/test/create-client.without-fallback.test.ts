// A client without the option `localFallback` contains no limiter, which keeps its bundle small. In an outage it cannot
// count, so it only allows or denies, by the catalog: the descriptions of the policies that it got from the service.
// The tests compare such a client with one that has the fallback, and look into real bundles.

import assert from "node:assert/strict";
import type { CheckRequest, Warning } from "tidegate";
import { createClient } from "tidegate-client";
import { Rolldown } from "tsdown";
import { type TestContext, test } from "vitest";
import { ALL_PERMISSIONS } from "../../server/test/frontend-support.ts";
import { AI, API, connect, POLICIES, serve, upTo } from "./support.ts";

/** Starts a service, and connects a client of each kind. Both have the catalog, and share a `network`. */
async function connectBoth(t: TestContext) {
  const ai = { ...POLICIES.ai, onStoreFailure: "deny" } as const;
  const inShadowMode = { ...POLICIES.strict, shadow: true };
  const { url } = await serve(t, {
    ...ALL_PERMISSIONS,
    policies: { ...POLICIES, ai, trial: inShadowMode },
  });

  const network = { isUp: true };
  const send = (to: string, init: RequestInit) =>
    network.isUp ? fetch(to, init) : Promise.reject(new Error("the network is down"));
  const warnings: Warning[] = [];
  const telemetry = { onWarning: (warning: Warning) => void warnings.push(warning) };

  const withoutFallback = createClient({ url, timeout: "1m", fetch: send, telemetry });
  t.onTestFinished(() => withoutFallback.close());
  const withFallback = connect(t, { url, fetch: send });
  await Promise.all([withoutFallback.ping(), withFallback.ping()]);
  return { withoutFallback, withFallback, network, warnings };
}

test("the client warns of local policies with the catalog, and allows their requests in an outage", async (t) => {
  const { withoutFallback, network, warnings } = await connectBoth(t);
  assert.partialDeepStrictEqual(warnings, [{ code: "TIDEGATE_NO_LOCAL_FALLBACK" }]);
  // These are the policies that would count in the client during an outage.
  assert.match(warnings[0]!.message, /: jobs, shared\./);

  network.isUp = false;
  const decision = await withoutFallback.check({ policy: "shared", key: "ada" });
  assert.partialDeepStrictEqual(decision, { allowed: true, source: "fail-open", limit: 4 });
});

test("descriptions, allow and deny are the same as with a limiter", async (t) => {
  const { withoutFallback, withFallback, network } = await connectBoth(t);
  const withOwnLimits = { ...API, limits: upTo(7) };
  await withoutFallback.check(withOwnLimits);
  assert.deepEqual(
    withoutFallback.describe("api", "ada", withOwnLimits),
    withFallback.describe("api", "ada", withOwnLimits),
  );

  network.isUp = false;
  const requests: CheckRequest[] = [AI, { ...AI, plan: "pro" }];
  for (const policy of ["api", "strict", "trial"]) {
    for (const cost of [0, 1, 5]) requests.push({ policy, key: "ada", cost });
  }
  for (const request of requests) {
    const { policy, key } = request;
    assert.deepEqual(
      withoutFallback.describe(policy!, key, request),
      withFallback.describe(policy!, key, request),
    );
    assert.deepEqual(
      await withoutFallback.check(request),
      await withFallback.check(request),
      JSON.stringify(request),
    );
  }

  await assert.rejects(withoutFallback.check({ ...API, policy: "apo" }), {
    code: "UNKNOWN_POLICY",
  });
  await assert.rejects(withoutFallback.check({ ...AI, plan: "gold" }), { field: "plan" });
});

test("options of the fallback are rejected without it", () => {
  for (const options of [
    { onServiceFailure: "local" },
    { expectedClients: 2 },
    { initialPolicies: {} },
  ] as const) {
    assert.throws(() => createClient({ url: "http://a", ...options }), { field: "localFallback" });
  }
});

test("a bundle of the client has no limiter and no memory store", async () => {
  const bundle = await Rolldown.rolldown({
    input: `${import.meta.dirname}/../src/create-client.ts`,
    platform: "node",
    resolve: { conditionNames: ["@tidegate/source", "import", "default"] },
  });

  const { output } = await bundle.generate();
  const files = output.flatMap((file) => (file.type === "chunk" ? file.moduleIds : [])).join();

  assert.match(files, /create-client\.ts/);
  assert.doesNotMatch(files, /create-limiter\.ts|memory-store\.ts/);
});

test("a bundle of a middleware has a limiter only if it imports limitRequests", async () => {
  /** Bundles an application that only imports `name`. The plugin supplies its file, which is not on the disk. */
  async function hasLimiter(framework: string, name: string): Promise<boolean> {
    const input = `${import.meta.dirname}/application.js`;
    const code = `export { ${name} } from "tidegate/${framework}";`;
    const bundle = await Rolldown.rolldown({
      input,
      platform: "node",
      resolve: { conditionNames: ["@tidegate/source", "import", "default"] },
      plugins: [
        {
          name: "application",
          resolveId: (id) => (id === input ? id : null),
          load: (id) => (id === input ? code : null),
        },
      ],
    });
    const { output } = await bundle.generate();
    return output[0].code.includes("function createLimiter(");
  }

  assert.equal(await hasLimiter("express", "limitRequests"), true);
  for (const framework of ["express", "fastify", "hono", "koa"]) {
    assert.equal(await hasLimiter(framework, "rateLimit"), false, framework);
  }
  for (const framework of ["fetch", "next"]) {
    assert.equal(await hasLimiter(framework, "withRateLimit"), false, framework);
  }
});

test("failing open allows a cost above the limit, since the key may have an override", async (t) => {
  const { withoutFallback, withFallback, network } = await connectBoth(t);
  network.isUp = false;
  const large = { ...API, cost: 1_000_000 };

  for (const client of [withoutFallback, withFallback]) {
    const answers = [client.check(large), client.check([large, API]), client.peek(large)];
    for (const decision of await Promise.all([...answers, client.schedule(large)])) {
      assert.partialDeepStrictEqual(decision, { allowed: true, source: "fail-open" });
    }
  }
});
