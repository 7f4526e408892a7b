// The client while the service answers: how it learns the policies, and the calls that need more than forwarding.
// The service has the POLICIES of support.ts: "api" allows a key 4 units ("vip-*" 9), "ai" 100 tokens, and "jobs" one
// job at a time. Nothing refills during a test. API, AI and JOB are requests of the key "ada" for these policies.

import assert from "node:assert/strict";
import {
  burst,
  calendarWindow,
  createLimiter,
  fixedWindow,
  type Limiter,
  leakyBucket,
  slidingLog,
  slidingWindow,
} from "tidegate";
import { createClient } from "tidegate-client";
import { closeAfterTest } from "tidegate-test-support/close-after-test";
import { eventually } from "tidegate-test-support/eventually";
import { nameTwins } from "tidegate-test-support/name-twins";
import { type TestContext, test } from "vitest";
import type { Configuration } from "../../server/src/configuration.ts";
import { TEST_CONFIGURATION } from "../../server/test/service-support.ts";
import { AI, API, access, connect, JOB, POLICIES, serve, upTo } from "./support.ts";

const TWO_DAYS_IN_SECONDS = 172_800;

test("the client warns once if it shortens a block", async (t) => {
  const { url } = await serve(t, { access });
  const codes: string[] = [];
  const client = connect(t, {
    url,
    token: "root",
    telemetry: { onWarning: ({ code }) => void codes.push(code) },
  });

  for (const seconds of [TWO_DAYS_IN_SECONDS, TWO_DAYS_IN_SECONDS + 1]) {
    await client.block(API, `${seconds}`);
  }

  assert.deepEqual(codes, ["TIDEGATE_BLOCK_SHORTENED"]);
});

test("a reservation is settled after a reload has removed its plan", async (t) => {
  const { url, service } = await serve(t, { access });
  const client = connect(t, { url, token: "root" });
  const reservation = await client.reserve({ ...AI, plan: "pro" });

  const policies = { ai: { limits: POLICIES.ai.limits } };
  await service.reload({ configuration: { ...TEST_CONFIGURATION, access, policies } });

  await assert.rejects(client.peek({ ...AI, plan: "pro" }), { code: "INVALID_REQUEST" });
  assert.ok((await client.settle(reservation, { tokens: 10 })).settled);
});

test("the client describes every algorithm as the service does", async (t) => {
  const window = { limit: 5, window: "1m" };
  const limits = [
    fixedWindow({ ...window, soft: true }),
    slidingWindow(window),
    slidingLog(window),
    calendarWindow({ limit: 9, per: "month", timeZone: "Europe/Paris" }),
    leakyBucket({ rate: "1/s", queue: 2 }),
    ...burst({ rate: "1/s", upTo: "5/s", for: "10s" }),
  ];
  const options = {
    policies: { all: { limits: nameTwins(limits), shadow: true } },
    defaultPolicy: "all" as const,
  };
  const client = connect(t, { url: (await serve(t, options)).url });

  // `connecting` returns a promise until the client has the policies of the service.
  await client.connecting!();
  assert.equal(client.connecting!(), undefined);
  // An unknown name stands for the default policy.
  assert.deepEqual(client.describe("other", "ada"), createLimiter(options).describe("all"));
});

test("the client follows changed, new and ended limits", async (t) => {
  const { url, service } = await serve(t);
  const reload = (policies: Configuration["policies"]) =>
    service.reload({ configuration: { ...TEST_CONFIGURATION, policies } });
  const client = connect(t, { url });
  const limitOf = async (key: string) => {
    await client.check({ ...API, key });
    return client.describe("api", key).limits[0]!.limit;
  };

  assert.equal(await limitOf("vip-1"), 9);

  await reload({ api: { limits: upTo(7) } });
  assert.equal(await limitOf("vip-1"), 7);

  await reload({ added: { limits: upTo(2) } });
  await eventually(() => client.describe("added"));
});

// "trap 11" refers to the list of common mistakes in test/README.md.
test("trap 11: the client rejects wrong options", async () => {
  const url = "http://127.0.0.1:8080";
  const wrongOptions = [
    { url: undefined },
    { url: [] },
    { url: "localhost:8080" },
    { url: "unix:a" },
    { url: "http://a:secret@b" },
    { token: "secret\n" },
    { timeout: "2m" },
    { onServiceFailure: "open" },
    { expectedClients: 0 },
    { fetch, url: "unix:/a" },
    { initialPolicies: null },
    { deadline: 1 },
  ];

  for (const options of wrongOptions) {
    const expected = {
      code: "INVALID_OPTION",
      field: Object.keys(options)[0],
      // The message must not repeat a password or a token.
      message: /^(?!.*secret)/,
    };
    assert.throws(() => createClient({ url, ...options } as never), expected);
  }
});

test("the client rejects calls and options that the service does not offer", async () => {
  const client = closeAfterTest(createClient({ url: "http://127.0.0.1:8080" }));
  assert.throws(() => client.setPolicy("api", POLICIES.api), /admin API/);
  await assert.rejects(client.check(API, { chargeDenied: true }), { field: "chargeDenied" });
});

test("a request that may wait in schedule() starts no block", async (t) => {
  const policies = { api: { limits: upTo(1), blockFor: "1h" } };
  const client = connect(t, { url: (await serve(t, { policies })).url });
  const isBlocked = async () => !(await client.peek({ ...API, cost: 0 })).allowed;

  await client.check(API);

  const scheduled = await client.schedule(API, undefined, { maxWait: "1m" });
  assert.equal(scheduled.allowed, false);
  assert.equal(await isBlocked(), false);

  await client.schedule(API, undefined, { retry: false });
  assert.equal(await isBlocked(), true);
});

/** With a local fallback, a client could describe the limits of a request by itself. */
function connectWithoutFallback(t: TestContext, url: string): Limiter {
  const client = createClient({ url, token: "root", timeout: "1m", telemetry: { onWarning() {} } });
  t.onTestFinished(() => client.close());
  return client;
}

const DAILY_QUEUE = [leakyBucket({ rate: "1/d", queue: 5 })];

for (const { queue, request, loadsPolicies } of [
  {
    queue: "that comes with the request",
    request: { ...API, limits: DAILY_QUEUE },
    loadsPolicies: true,
  },
  {
    queue: "of a policy that is not loaded yet",
    request: { ...API, policy: "mail" },
    loadsPolicies: false,
  },
]) {
  test(`schedule() takes no slot later than maxWait in a queue ${queue}`, async (t) => {
    const policies = { api: { limits: upTo(4) }, mail: { limits: DAILY_QUEUE } };
    const { url } = await serve(t, { access, policies });
    const observer = connectWithoutFallback(t, url);
    const { remaining } = await observer.check(request);
    const client = connectWithoutFallback(t, url);
    if (loadsPolicies) await client.ping();

    const scheduled = await client.schedule(request, undefined, { maxWait: "1m" });

    assert.equal(scheduled.allowed, false);
    // Only this check has taken a slot since the first one.
    assert.equal((await observer.check(request)).remaining, remaining - 1);
  });
}

test("a list is extended although one of its requests was allowed without a count", async (t) => {
  const client = connect(t, { url: (await serve(t)).url });
  const reservation = await client.reserve([JOB]);
  // Adds a part for "bob", which the service never granted. That matters only if the part claims to be counted.
  const withSecondPartFrom = (source: string) => ({
    ...reservation,
    requests: [JOB, { ...JOB, key: "bob" }],
    parts: [reservation, { ...reservation, source }],
  });

  assert.equal(await client.extend(withSecondPartFrom("local")), false);
  assert.equal(await client.extend(withSecondPartFrom("fail-open")), true);
});
