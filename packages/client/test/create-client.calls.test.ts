// The client while the service answers. It has the interface of the library's limiter, and sends the calls of one tick
// to the service as a batch. Most tests start a real service with the POLICIES of support.ts: "api" allows a key 4
// units ("vip-*" 9, and "mallory" none), "ai" 100 tokens, and "jobs" one job at a time. Nothing refills during a test.
// API, AI and JOB are requests of the key "ada" for these policies.

import assert from "node:assert/strict";
import {
  burst,
  calendarWindow,
  createLimiter,
  fixedWindow,
  type Limiter,
  leakyBucket,
  manualClock,
  memoryStore,
  slidingLog,
  slidingWindow,
  type TidegateError,
} from "tidegate";
import { unwrapStore } from "tidegate/internal/service";
import { createClient } from "tidegate-client";
import { eventually } from "tidegate-test-support/eventually";
import { nameTwins } from "tidegate-test-support/name-twins";
import { test, vi } from "vitest";
import { PERMISSIONS } from "../../server/src/access/caller.ts";
import { hashToken } from "../../server/src/access/token.ts";
import type { Configuration } from "../../server/src/configuration.ts";
import { TEST_CONFIGURATION } from "../../server/test/service-support.ts";
import {
  AI,
  API,
  connect,
  createNetwork,
  JOB,
  POLICIES,
  serve,
  socketPath,
  upTo,
} from "./support.ts";

/** The token of each caller is its name. */
const access: Configuration["access"] = {
  callers: {
    root: { permissions: PERMISSIONS, tokenHash: [hashToken("root")] },
    shop: { permissions: ["check"], policies: ["api"], tokenHash: [hashToken("shop")] },
  },
};

const TWO_DAYS_IN_SECONDS = 172_800;

/** A request with the longest key, in a character that takes six bytes in JSON. */
const LONGEST = { policy: "api", key: "vip-".padEnd(65_536, "\0") };

/** Calls that the client and the library make in this order. Each one sees the counts that the earlier ones left. */
const STEPS: readonly ((limiter: Limiter) => unknown)[] = [
  // Single checks and peeks.
  (limiter) => limiter.check(API, { id: "once" }),
  (limiter) => limiter.check(API, { id: "once" }),
  (limiter) => limiter.check({ ...API, cost: 5 }),
  (limiter) => limiter.check({ ...API, key: "\ud800\n€" }),
  (limiter) => limiter.check(LONGEST),
  // Too large for one batch.
  (limiter) => Promise.all([limiter.peek(LONGEST), limiter.peek(LONGEST)]),
  (limiter) => [limiter.describe("api", LONGEST.key), limiter.describe("api", "ada")],
  // Lists.
  (limiter) => limiter.checkEach([API, { ...API, key: "mallory" }]),
  (limiter) => limiter.describe("api", "mallory"),
  (limiter) => limiter.checkEach([]),
  (limiter) => limiter.check([API, { ...API, policy: "strict" }], { id: "both" }),
  (limiter) => limiter.check([API, { ...API, policy: "strict" }], { id: "both" }),
  (limiter) => limiter.check([API, { ...API, key: "mallory" }]),
  // Refunds, reservations, resets and scheduled work.
  (limiter) => limiter.refund({ ...API, cost: 2 }, { id: "back" }),
  async (limiter) =>
    limiter.settle(await limiter.reserve({ ...API, cost: 3 }, { ttl: "5000ms" }), 1),
  async (limiter) =>
    (await limiter.reserve({ ...API, cost: 4 }, { ttl: "5s", id: "denied" })).ttlMs,
  (limiter) => limiter.peek({ ...API, key: "vip-1" }),
  (limiter) => limiter.reset(API),
  async (limiter) => (await limiter.schedule(API)).remaining,
  async (limiter) =>
    (await limiter.schedule(JOB, async () => (await limiter.check(JOB)).allowed)).allowed,
  async (limiter) => JSON.stringify(await limiter.reserve([AI, JOB], { id: "b" })),
  (limiter) => limiter.extend({ requests: [AI, JOB], id: "b" }),
  (limiter) => limiter.settle({ requests: [AI, JOB], id: "b" }, [{ tokens: 7 }, undefined]),
  // Plans, and limits that come with the request.
  (limiter) => limiter.check({ ...AI, plan: "pro" }),
  (limiter) => limiter.peek({ ...AI, cost: 0 }),
  (limiter) => limiter.check({ ...AI, key: "vip", plan: "pro" }),
  (limiter) => ["vip", "ada"].map((key) => limiter.describe("ai", key, { plan: "pro" })),
  (limiter) => limiter.check({ ...API, key: "own", limits: upTo(2) }),
  // Blocks, in each notation of their duration.
  (limiter) => limiter.block(API, "0ms"),
  (limiter) => limiter.block(API, 3_600 as never).catch(String),
  (limiter) => limiter.reserve(API, { ttl: 3_600 as never }).catch(String),
  (limiter) => limiter.block(API, new Date(0).toUTCString()),
  (limiter) => limiter.peek(API),
  // In floating point, this product is slightly above 2,007.
  (limiter) => limiter.block(API, `${1_000 * 2.007}ms`),
  (limiter) => limiter.check(API),
  (limiter) => limiter.block(API, "4s"),
  (limiter) => limiter.check(API),
  // A Retry-After header that was sent twice.
  (limiter) => limiter.block(API, "5, 5"),
  (limiter) => limiter.check(API),
  (limiter) => limiter.block(API, `${TWO_DAYS_IN_SECONDS}`),
  (limiter) => limiter.check(API),
  (limiter) => limiter.block(API, "30d"),
  (limiter) => limiter.check(API),
];

/** Calls that both must reject with the same error. The last one closes the limiter. */
const MISTAKES: readonly ((limiter: Limiter) => Promise<unknown>)[] = [
  (limiter) => limiter.check({ ...API, policy: "apo" }),
  (limiter) => limiter.check({ ...API, cost: Number.NaN }),
  (limiter) => limiter.check({ key: "ada" }),
  (limiter) => limiter.check({ ...AI, plan: "por" }),
  (limiter) => limiter.check({ ...AI, cost: { tokns: 1 } }),
  (limiter) => limiter.check({ ...API, limits: [{ algorithm: "fixed-window" }] as never }),
  (limiter) => limiter.check({ ...API, id: "inside" } as never),
  (limiter) => limiter.check([]),
  (limiter) => limiter.block(API, "soon"),
  (limiter) => limiter.checkEach([API, { ...API, key: "" }]),
  (limiter) => limiter.settle({ ...API, id: "a" }, -1),
  (limiter) => limiter.check(API, { signal: AbortSignal.abort() }),
  (limiter) => limiter.close().then(() => limiter.check(API)),
];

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

for (const transport of ["node:http", "fetch", "a Unix socket"]) {
  test(`every call over ${transport} has the result of the library`, async (t) => {
    const socket = socketPath();
    const { url } = await serve(
      t,
      { access, socket },
      { store: unwrapStore(memoryStore({ clock: manualClock() })) },
    );
    const client = connect(t, {
      url: transport === "a Unix socket" ? `unix:${socket}` : url,
      token: "root",
      ...(transport === "fetch" && { fetch }),
    });
    const library = createLimiter({ policies: POLICIES, clock: manualClock() });

    for (const step of STEPS) {
      assert.deepEqual(await step(client), await step(library), String(step));
    }
    for (const mistake of MISTAKES) {
      const { code, message } = (await mistake(library).catch((error) => error)) as TidegateError;
      await assert.rejects(mistake(client), { code, message });
    }
  });
}

test("the calls of a tick share a request, and a wrong one fails alone", async (t) => {
  const fetchSpy = vi.fn(fetch);
  const client = connect(t, { url: (await serve(t)).url, fetch: fetchSpy });

  const outcomes = await Promise.allSettled([
    client.check(API),
    client.check({ policy: "apo", key: "a" }),
    client.reserve(JOB),
  ]);

  assert.deepEqual(
    outcomes.map(({ status }) => status),
    ["fulfilled", "rejected", "fulfilled"],
  );
  assert.equal(fetchSpy.mock.calls.length, 1);

  // The first check has left 3 of the 4 units.
  const decisions = await Promise.all(Array.from({ length: 250 }, () => client.check(API)));
  assert.equal(decisions.filter(({ allowed }) => allowed).length, 3);
  assert.equal(
    fetchSpy.mock.calls.length,
    1 + 3,
    "250 calls need three more batches of at most 100",
  );
});

test("the lists of a tick are split into requests that the service accepts", async (t) => {
  const { url } = await serve(t);
  const network = createNetwork();
  const client = connect(t, { url, fetch: network.fetch });
  // A request to the service has room for 100 keys.
  const listOf = (name: string) =>
    Array.from({ length: 60 }, (_, index) => ({ ...API, key: `${name}-${index}` }));

  const decisions = await Promise.all([client.check(listOf("a")), client.check(listOf("b"))]);

  assert.equal(network.batches, 2);
  for (const decision of decisions) {
    assert.partialDeepStrictEqual(decision, { allowed: true, remaining: 3 });
  }
});

test("a call that is too large is rejected, and not allowed by the fallback", async (t) => {
  const client = connect(t, { url: (await serve(t)).url });
  // The source "local" means that the service has decided, in its own memory.
  assert.equal((await client.checkEach(Array(1_000).fill(API)))[0]!.source, "local");

  await assert.rejects(client.checkEach(Array(1_001).fill(API)), /at most 1000/);
  await assert.rejects(client.checkEach([LONGEST, LONGEST]), /at most 500000 bytes/);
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

test("trap 20: each call of a batch needs its own permission", async (t) => {
  const client = connect(t, { url: (await serve(t, { access })).url, token: "shop" });

  await Promise.all([
    client.check(API),
    assert.rejects(client.reset(API), /lacks the permission "reset"/),
    assert.rejects(client.block(API, "1s"), /lacks the permission "block"/),
    assert.rejects(
      client.check([API, { ...API, key: "b", limits: upTo(9) }]),
      /lacks the permission "choose"/,
    ),
    assert.rejects(client.refund(API), /lacks the permission "hold"/),
    assert.rejects(
      client.check([API, { ...API, policy: "strict" }]),
      /lacks the permission "check"/,
    ),
  ]);
  assert.throws(() => client.describe("strict"), { code: "UNKNOWN_POLICY" });

  const withoutAccess = connect(t, { url: (await serve(t)).url });
  await assert.rejects(
    withoutAccess.reset(API),
    /needs the permission "reset" .* Grant it under access/,
  );
});

test("close() waits for the calls in flight, and telemetry receives their decisions", async (t) => {
  const onDecision = vi.fn();
  const client = connect(t, { url: (await serve(t)).url, telemetry: { onDecision } });

  const [decision] = await Promise.all([client.check({ ...API, cost: 2 }), client.close()]);

  assert.equal(decision.source, "local");
  assert.deepEqual(onDecision.mock.calls[0]!, [decision, 2]);
});

test("trap 11: the client rejects wrong options and calls that it cannot make", async () => {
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

  const client = createClient({ url });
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

test("schedule() takes no slot that is later than maxWait in a queue that the client cannot describe", async (t) => {
  const limits = [leakyBucket({ rate: "1/d", queue: 5 })];
  const policies = { api: { limits: upTo(4) }, mail: { limits } };
  const { url } = await serve(t, { access, policies });
  // With a local fallback, a client describes the limits of a request by itself.
  const connectWithoutFallback = () => {
    const client = createClient({
      url,
      token: "root",
      timeout: "1m",
      telemetry: { onWarning() {} },
    });
    t.onTestFinished(() => client.close());
    return client;
  };

  const observer = connectWithoutFallback();
  for (const request of [
    { ...API, limits },
    { ...API, policy: "mail" },
  ]) {
    const { remaining } = await observer.check(request);
    const client = connectWithoutFallback();
    // Without a ping, the client has no policies yet.
    if ("limits" in request) await client.ping();

    const scheduled = await client.schedule(request, undefined, { maxWait: "1m" });

    assert.equal(scheduled.allowed, false);
    // Only this check has taken a slot since the first one.
    assert.equal((await observer.check(request)).remaining, remaining - 1, request.policy);
  }
});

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
