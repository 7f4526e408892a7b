// A client without `localFallback`: it has no limiter, and decides by the descriptions of the catalog.

import assert from "node:assert/strict";
import type { CheckRequest, Warning } from "tidegate";
import { createClient } from "tidegate-client";
import { Rolldown } from "tsdown";
import { type TestContext, test } from "vitest";
import { ALL_PERMISSIONS } from "../../server/test/frontend-support.ts";
import { AI, API, connect, POLICIES, serve, upTo } from "./support.ts";

/** Returns a `small` client without the fallback, and a `full` one with it. Both have the catalog. */
async function connectBoth(t: TestContext) {
  const ai = { ...POLICIES.ai, onStoreFailure: "deny" } as const;
  const trial = { ...POLICIES.strict, shadow: true };
  const { url } = await serve(t, { ...ALL_PERMISSIONS, policies: { ...POLICIES, ai, trial } });

  const network = { isUp: true };
  const send = (to: string, init: RequestInit) =>
    network.isUp ? fetch(to, init) : Promise.reject(new Error("the network is down"));
  const warnings: Warning[] = [];
  const telemetry = { onWarning: (warning: Warning) => void warnings.push(warning) };

  const small = createClient({ url, timeout: "1m", fetch: send, telemetry });
  t.onTestFinished(() => small.close());
  const full = connect(t, { url, fetch: send });
  await Promise.all([small.ping(), full.ping()]);
  return { small, full, network, warnings };
}

test("the client warns of local policies with the catalog, and allows their requests in an outage", async (t) => {
  const { small, network, warnings } = await connectBoth(t);
  assert.partialDeepStrictEqual(warnings, [{ code: "TIDEGATE_NO_LOCAL_FALLBACK" }]);
  assert.match(warnings[0]!.message, /: jobs, shared\./);

  network.isUp = false;
  const decision = await small.check({ policy: "shared", key: "ada" });
  assert.partialDeepStrictEqual(decision, { allowed: true, source: "fail-open", limit: 4 });
});

test("descriptions, allow and deny are the same as with a limiter", async (t) => {
  const { small, full, network } = await connectBoth(t);
  const own = { ...API, limits: upTo(7) };
  await small.check(own);
  assert.deepEqual(small.describe("api", "ada", own), full.describe("api", "ada", own));

  network.isUp = false;
  const requests: CheckRequest[] = [AI, { ...AI, plan: "pro" }];
  for (const policy of ["api", "strict", "trial"]) {
    for (const cost of [0, 1, 5]) requests.push({ policy, key: "ada", cost });
  }
  for (const one of requests) {
    const { policy, key } = one;
    assert.deepEqual(small.describe(policy!, key, one), full.describe(policy!, key, one));
    assert.deepEqual(await small.check(one), await full.check(one), JSON.stringify(one));
  }

  await assert.rejects(small.check({ ...API, policy: "apo" }), { code: "UNKNOWN_POLICY" });
  await assert.rejects(small.check({ ...AI, plan: "gold" }), { field: "plan" });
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
  const { small, full, network } = await connectBoth(t);
  network.isUp = false;
  const large = { ...API, cost: 1_000_000 };

  for (const client of [small, full]) {
    const answers = [client.check(large), client.check([large, API]), client.peek(large)];
    for (const decision of await Promise.all([...answers, client.schedule(large)])) {
      assert.partialDeepStrictEqual(decision, { allowed: true, source: "fail-open" });
    }
  }
});
