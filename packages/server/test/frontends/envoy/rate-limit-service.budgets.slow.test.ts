// Budgets as Envoy Gateway asks for them, in two calls. Before a request it sends a cost of 0, which asks whether
// anything is left. After the response it sends the real cost, the charge, which counts even beyond the limit. ask()
// takes descriptors such as "tenant=a", and returns the code and the remaining units of each, such as "OK 850".
// test/outside/proxies/envoy-budgets.test.ts has a real Envoy.

import assert from "node:assert/strict";
import { type TestContext, test } from "vitest";
import { createAdminClient } from "../../service-support.ts";
import { readSeries } from "../../telemetry/read-series.ts";
import { limitsOf } from "./edge-service.ts";
import { descriptor, requestOf, serveFiles } from "./support.ts";

/** A limit whose window is so long that it does not end during a test. */
const rateLimit = (count: number, { years = 100 } = {}) =>
  `rate_limit: { unit: year, unit_multiplier: ${years}, requests_per_unit: ${count} }`;
const RULES = `
domain: edge
descriptors:
  - { key: tenant, ${rateLimit(1_000)} }
  - { key: calls, ${rateLimit(100)} }
  - { key: short, ${rateLimit(1, { years: 90 })} }
  - { key: trial, shadow_mode: true, ${rateLimit(1_000)} }
  - { key: closed, shadow_mode: true, ${rateLimit(0)} }
`;

/** A limit that Envoy takes from metadata, and sends with a descriptor. */
interface SentLimit {
  readonly limit?: number;
  readonly years?: number;
}

/** A descriptor that names its cost, and may bring a limit that replaces that of its rule. */
function costing(entries: string, cost: number, { limit, years = 100 }: SentLimit = {}) {
  const hitsAddend = { value: cost };
  if (limit === undefined) return descriptor(entries, { hitsAddend });

  const sent = { requestsPerUnit: limit, unit: "YEAR", unitMultiplier: { value: years } };
  return descriptor(entries, { hitsAddend, limit: sent });
}

/** Starts a service with its own policies and rules, instead of RULES. */
function servePolicies(
  context: TestContext,
  { policies, rules }: { policies: object; rules: object[] },
) {
  const file = { policies, envoy: { domains: { edge: { descriptors: rules } } } };
  return serveFiles(context, { "tidegate.yaml": JSON.stringify(file) });
}

async function serve(context: TestContext) {
  const served = await serveFiles(context, {
    "tidegate.yaml": "envoy: { files: edge.yaml }",
    "edge.yaml": RULES,
  });
  const admin = createAdminClient(served.service.addresses.admin.port);

  /** Adds up the series of a metric that have this text in their labels. */
  const sumMetric = async (name: string, label = "") =>
    [...readSeries((await admin("GET", "/metrics")).text)]
      .filter(([series]) => series.startsWith(`rate_limiter_${name}{`) && series.includes(label))
      .reduce((total, [, value]) => total + value, 0);
  const countRequests = async () => ({
    allowed: await sumMetric("request_total", 'allowed="true"'),
    denied: await sumMetric("request_total", 'allowed="false"'),
  });

  return { ...served, admin, sumMetric, countRequests };
}

test("a limit that Envoy has sent does not outlive its metadata", async (context) => {
  const { ask } = await serve(context);

  // The 150 units exceed the sent limit of 100, and leave 850 of the rule's 1,000.
  await ask(costing("tenant=a", 150, { limit: 100 }));
  assert.equal(await ask(costing("tenant=a", 0, { limit: 100 })), "OVER_LIMIT 0");
  assert.equal(await ask(costing("tenant=a", 0)), "OK 850");

  // Together, 1,050 units fit the sent limit, but not the rule's.
  await ask(costing("tenant=a", 900, { limit: 5_000 }));
  assert.equal(await ask(costing("tenant=a", 0)), "OVER_LIMIT 0");
});

test("a cost of 0 takes the limits of its rule, not the plan of the last charge", async (context) => {
  const { ask } = await servePolicies(context, {
    policies: { api: { limits: limitsOf(10), plans: { small: limitsOf(2) } } },
    rules: [
      { key: "plain", policy: "api" },
      { key: "small", policy: "api", plan: "small" },
    ],
  });

  // Both rules share the count. These 2 units use up the plan, and leave 8 of the policy's 10.
  await ask(costing("small=a", 2));
  assert.equal(await ask(costing("plain=a", 0)), "OK 8");
});

test("each request counts once, and the charges are its units", async (context) => {
  const { ask, admin, countRequests } = await serve(context);

  // Two requests, each followed by its charge. They use 1,200 of the tenant's 1,000 units.
  for (const _ of [1, 2]) {
    await ask(costing("tenant=a", 0), "calls=a");
    await ask(costing("tenant=a", 600));
  }
  assert.deepEqual(await countRequests(), { allowed: 2, denied: 0 });

  // The tenant a is denied 50 times, and b once. The tenant c is allowed.
  for (let count = 0; count < 50; count += 1) await ask(costing("tenant=a", 0), "calls=a");
  await ask(costing("tenant=b", 0, { limit: 0 }));
  await ask(costing("tenant=c", 0));
  assert.deepEqual(await countRequests(), { allowed: 3, denied: 51 });

  const { text } = await admin("GET", "/admin/v1/status");
  assert.match(text, /"key":"a","units":1200,"allowed":2,"denied":50/);
});

test("without a cost of 0, a named cost is a request", async (context) => {
  const { ask, countRequests } = await serve(context);

  // The third call would bring the tenant to 1,200 of 1,000.
  for (const _ of [1, 2, 3]) await ask(costing("tenant=a", 400), costing("calls=a", 2));

  assert.deepEqual(await countRequests(), { allowed: 2, denied: 1 });
});

test("a charge far beyond the limit counts in full", async (context) => {
  const { ask } = await serve(context);

  await ask(costing("tenant=far", 5_000));
  assert.equal(await ask(costing("tenant=far", 0, { limit: 6_000 })), "OK 1000");
});

test("a charge under a limit of 0 counts", async (context) => {
  const { ask } = await serve(context);

  assert.equal(await ask(costing("tenant=zero", 300, { limit: 0 })), "OVER_LIMIT 0");
  assert.equal(await ask(costing("tenant=zero", 0)), "OK 700");
});

test("a charge counts beside another one that is denied", async (context) => {
  const { ask } = await serve(context);

  await ask(costing("tenant=beside", 2_000), costing("calls=beside", 1));
  assert.equal(await ask(costing("calls=beside", 0)), "OK 99");
});

test("a charge of a blocked key counts", async (context) => {
  const { ask, admin } = await serve(context);

  const overrides = "/admin/v1/policies/edge.tenant/overrides";
  await admin("PUT", overrides, { key: "bot", blocked: true, for: "1h", reason: "abuse" });
  assert.equal(await ask(costing("tenant=bot", 300)), "OVER_LIMIT 0");

  const body = JSON.stringify({ key: "bot", reason: "a mistake" });
  const headers = { "content-length": body.length };
  const removed = await admin("DELETE", overrides, body, { headers });
  assert.equal(removed.status, 200, removed.text);
  assert.equal(await ask(costing("tenant=bot", 0)), "OK 700");
});

test("a denied cost of 0 has the longest wait of all descriptors", async (context) => {
  const { ask, call } = await serve(context);
  // Uses up a window of 90 years, and one of 100.
  await ask(costing("short=a", 1), costing("calls=a", 100));

  const { statuses, responseHeadersToAdd } = await call(
    requestOf(costing("short=a", 0), "calls=a"),
  );

  assert.ok(responseHeadersToAdd?.some(({ key }) => key === "Retry-After"));
  const [short, long] = statuses;
  assert.equal(short!.code, "OVER_LIMIT");
  assert.equal(long!.code, "OVER_LIMIT");
  assert.ok(long!.durationUntilReset!.seconds! > short!.durationUntilReset!.seconds!);
});

test("an unused window resets at its end, and a full bucket at once", async (context) => {
  const policies = {
    fixed: { limits: limitsOf(5) },
    calendar: { limits: [{ algorithm: "calendar-window", limit: 5, per: "year" }] },
    bucket: { limits: [{ algorithm: "token-bucket", capacity: 5, refill: "1/h" }] },
  };
  const names = Object.keys(policies);
  const rules = names.map((name) => ({ key: name, policy: name }));
  const { call } = await servePolicies(context, { policies, rules });
  const secondsUntilReset = async (cost: number) => {
    const { statuses } = await call(requestOf(...names.map((name) => costing(`${name}=a`, cost))));
    const [fixed, calendar, bucket] = statuses.map(
      (status) => status.durationUntilReset?.seconds ?? 0,
    );
    return { fixed, calendar, bucket };
  };

  const unused = await secondsUntilReset(0);
  const used = await secondsUntilReset(1);

  // Both calls name the same end. The 600 s allow for the time between them.
  assert.ok(Math.abs(unused.fixed! - used.fixed!) < 600);
  assert.ok(Math.abs(unused.calendar! - used.calendar!) < 600);
  assert.equal(unused.bucket, 0);
});

test("a denial with units left states its time to retry, not that of a full bucket", async (context) => {
  const { call } = await servePolicies(context, {
    policies: { api: { limits: [{ algorithm: "token-bucket", capacity: 100, refill: "1/h" }] } },
    rules: [{ key: "api", policy: "api" }],
  });
  await call(requestOf(costing("api=a", 95)));

  const [status] = (await call(requestOf(costing("api=a", 10)))).statuses;

  // Five units are missing, and one comes each hour.
  assert.equal(Math.round(status!.durationUntilReset!.seconds! / 3_600), 5);
});

for (const { situation, entries, sent } of [
  { situation: "the limit of its rule", entries: "trial=a", sent: {} },
  { situation: "a sent limit", entries: "trial=a", sent: { limit: 700 } },
  {
    situation: "a sent limit with another window",
    entries: "trial=a",
    sent: { limit: 700, years: 99 },
  },
  { situation: "a sent limit in place of 0", entries: "closed=a", sent: { limit: 700 } },
]) {
  test(`shadow mode only reports the requests that exceed ${situation}`, async (context) => {
    const { ask, sumMetric, countRequests } = await serve(context);

    // Four requests with charges between them. The last two find 1,200 or more used, which exceeds each limit.
    for (const cost of [0, 600, 0, 600, 0, 600, 0]) {
      assert.match(await ask(costing(entries, cost, sent)), /^OK/);
    }

    assert.equal(await sumMetric("shadow_denied_total"), 2);
    assert.deepEqual(await countRequests(), { allowed: 4, denied: 0 });
  });
}

test("shadow mode only reports a request under a sent limit of 0", async (context) => {
  const { ask, sumMetric, countRequests } = await serve(context);

  assert.equal(await ask(costing("trial=zero", 0, { limit: 0 }), "calls=a"), "OK 0, OK 99");

  assert.equal(await sumMetric("shadow_denied_total"), 1);
  assert.deepEqual(await countRequests(), { allowed: 1, denied: 0 });
});
