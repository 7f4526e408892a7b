// A service started from a file, and tested through HTTP, gRPC and its metrics. Every test runs twice, with the counts
// in memory and in Redis, and gets a new service with empty counts. All limits are in FILE below. Most tests use the
// policy "api", whose 10 units do not come back during a test.

import assert from "node:assert/strict";
import { status } from "@grpc/grpc-js";
import { type RedisServer, startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { extendTimeouts } from "tidegate-test-support/timeouts";
import { afterAll, beforeAll, describe, type TestContext, test } from "vitest";
import { accepted, load } from "./config/support.ts";
import {
  createHttpClient,
  type HttpAnswer,
  startTestService,
  withDefaults,
} from "./service-support.ts";

beforeAll(extendTimeouts);

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;

const FILE = `
defaultPolicy: api
policies:
  api:
    limits:
      - { algorithm: fixed-window, limit: 10, window: 36500d }
    overrides:
      - key: "vip:*"
        limits:
          - { algorithm: sliding-log, limit: 100, window: 1h, name: vip }
        only: true
      - { key: root, unlimited: true }
      - { key: mallory, blocked: true }
      - { key: eve, blocked: true, until: 2000-01-01T00:00:00Z }
  softly:
    limits:
      - { algorithm: fixed-window, limit: 1, window: 36500d, soft: true, name: plan }
      - { algorithm: fixed-window, limit: 3, window: 36500d, name: hard }
  trial:
    shadow: true
    nearLimit: 50%
    limits:
      - { algorithm: calendar-window, limit: 2, per: month, timeZone: Europe/Berlin }
  mail:
    limits:
      - { algorithm: leaky-bucket, rate: 1/1h, queue: 2 }
  jobs:
    limits:
      - { algorithm: concurrency, limit: 2, ttl: 1h }
`;

/** A body with the headers of its response. */
type Answer = Record<string, unknown> & Pick<HttpAnswer, "headers">;

async function startFromFile(context: TestContext, store: string) {
  const { policies, defaultPolicy } = accepted(await load(FILE));
  // A busy machine may be late, and the policies would then allow without counting.
  const withLongTimeouts = Object.entries(policies).map(([name, policy]) => {
    return [name, { ...policy, timeout: "1s" }] as const;
  });
  const settings = {
    policies: Object.fromEntries(withLongTimeouts),
    defaultPolicy: defaultPolicy!,
    store,
  };
  const started = await startTestService(context, settings);

  const post = async (path: string, body: object): Promise<Answer> => {
    const answer = await started.http("POST", `/v1/${path}`, body);
    assert.equal(answer.status, 200, answer.text);
    return { ...(answer.json as object), headers: answer.headers };
  };
  const admin = createHttpClient(started.service.addresses.admin.port);
  const metric = async (series: string) => {
    const { text } = await admin("GET", "/metrics");
    const line = text.split("\n").find((sample) => sample.startsWith(`${series} `));
    return line === undefined ? undefined : Number(line.slice(series.length + 1));
  };

  return { ...started, post, metric };
}

for (const source of ["local", "store"] as const) {
  const inRedis = source === "store";
  describe(inRedis ? "in Redis" : "in memory", { skip: inRedis && withoutRedis }, () => {
    let redis: RedisServer | undefined;
    beforeAll(async () => {
      if (inRedis) redis = await startRedis();
    });
    afterAll(() => redis?.stop());
    const start = async (context: TestContext) => {
      await redis?.client.flushall();
      return startFromFile(context, redis?.url ?? "memory");
    };

    test("the default policy decides if the policy is missing or unknown", async (context) => {
      const { post, grpc, metric } = await start(context);

      const unnamed = await post("check", { key: "a" });
      assert.partialDeepStrictEqual(unnamed, { policy: "api", remaining: 9 });

      const unknown = await post("check", { policy: "nope", key: "a" });
      assert.partialDeepStrictEqual(unknown, { policy: "api", remaining: 8 });

      const overGrpc = withDefaults(await grpc.call("CheckLimit", { key: "a" }));
      assert.partialDeepStrictEqual(overGrpc, { policy: "api", remaining: 7 });

      const series = `rate_limiter_request_total{policy="api",allowed="true",source="${source}"}`;
      assert.equal(await metric(series), 3);
    });

    test("an override applies its own limits and sends them in the headers", async (context) => {
      const { post, metric } = await start(context);

      const vip = await post("check", { key: "vip:1" });
      assert.partialDeepStrictEqual(vip, { limitName: "vip", limit: 100, remaining: 99 });
      assert.equal(vip.headers["ratelimit-policy"], '"vip";q=100;w=3600');

      const root = await post("check", { key: "root", cost: 1_000 });
      assert.partialDeepStrictEqual(root, { allowed: true, limitName: "unlimited" });

      const mallory = await post("check", { key: "mallory" });
      assert.partialDeepStrictEqual(mallory, {
        allowed: false,
        limitName: "blocked",
        retryAfterMs: null,
      });
      assert.equal(mallory.headers["retry-after"], undefined);

      const eve = await post("check", { key: "eve" });
      assert.equal(eve.allowed, true, "her block has ended");
      assert.equal(await metric('rate_limiter_hits_total{policy="api"}'), 1);
    });

    test("soft limits and shadow policies allow, and the metrics count both", async (context) => {
      const { post, grpc, metric } = await start(context);
      const softly = { policy: "softly", key: "a" };

      // The soft limit marks all requests after the first, and the hard limit denies the fourth.
      const flags: unknown[] = [];
      for (let times = 0; times < 4; times += 1) {
        const { allowed, soft } = await post("check", softly);
        flags.push({ allowed, soft });
      }
      assert.deepEqual(flags, [
        { allowed: true, soft: false },
        { allowed: true, soft: true },
        { allowed: true, soft: true },
        { allowed: false, soft: false },
      ]);

      // The first request uses up the limit of 2. Shadow mode lets the second pass.
      const trial = { policy: "trial", key: "a", cost: 2 };
      assert.equal((await post("check", trial)).nearLimit, true);
      const shadowed = withDefaults(await grpc.call("CheckLimit", trial));
      assert.partialDeepStrictEqual(shadowed, { allowed: true, shadow: true, near_limit: true });

      // A flag that a policy cannot set has no series. "Hits" are denials.
      const counts = {
        'rate_limiter_soft_limited_total{policy="softly"}': 2,
        'rate_limiter_soft_limited_total{policy="api"}': undefined,
        'rate_limiter_shadow_denied_total{policy="trial"}': 1,
        'rate_limiter_shadow_denied_total{policy="api"}': undefined,
        'rate_limiter_near_limit_total{policy="trial"}': 2,
        'rate_limiter_near_limit_total{policy="mail"}': 0,
        'rate_limiter_hits_total{policy="softly"}': 1,
        'rate_limiter_hits_total{policy="trial"}': 0,
        [`rate_limiter_request_total{policy="trial",allowed="true",source="${source}"}`]: 2,
      };
      for (const [series, count] of Object.entries(counts)) {
        assert.equal(await metric(series), count, series);
      }
    });

    test("a queued request gets its delay", async (context) => {
      const { post } = await start(context);
      const mail = { policy: "mail", key: "a" };

      assert.equal((await post("check", mail)).delayMs, 0);

      for (const hours of [1, 2]) {
        const { allowed, delayMs } = await post("check", mail);
        assert.equal(allowed, true);
        assert.ok(Math.abs((delayMs as number) - hours * HOUR_MS) < MINUTE_MS, `${delayMs}`);
      }

      const full = await post("check", mail);
      assert.partialDeepStrictEqual(full, { allowed: false, delayMs: 0 });
    });

    test("a retry with the same id is charged once, also over the other protocol", async (context) => {
      const { post, grpc } = await start(context);
      const request = { policy: "api", key: "a", cost: 3, id: "request-1" };

      assert.equal((await post("check", request)).remaining, 7);
      assert.equal((await post("check", request)).remaining, 7);
      assert.equal(withDefaults(await grpc.call("CheckLimit", request)).remaining, 7);
      assert.equal((await post("check", { ...request, id: "request-2" })).remaining, 4);
    });

    test("a reservation over HTTP is settled over gRPC, and only once", async (context) => {
      const { post, grpc } = await start(context);
      const api = { policy: "api", key: "a" };

      // Reserve 8 of the 10 units, and use only 3 of them.
      const { headers: _, ...reservation } = await post("reserve", { ...api, cost: 8, ttl: "30s" });
      assert.deepEqual(reservation.requests, [{ ...api, cost: 8 }]);
      assert.equal(reservation.ttlMs, 30_000);

      const settled = await grpc.call("Settle", { reservation, used: [{ cost: 3 }] });
      assert.equal(settled.settled, true);
      assert.equal((settled.decision as { remaining: number }).remaining, 7);

      const again = await post("settle", { ...reservation, used: 1 });
      assert.equal(again.remaining, 7, "settling again changes nothing");

      const refunded = await post("refund", { ...api, cost: 100 });
      assert.equal(refunded.remaining, 10, "never more than were taken");
    });

    test("a denied reservation has nothing to settle", async (context) => {
      const { grpc } = await start(context);
      const api = { policy: "api", key: "a" };

      const denied = await grpc.call("Reserve", { ...api, cost: 11 });
      const settledDenial = await grpc.call("Settle", { ...denied, used: [{ cost: 5 }] });
      assert.equal(settledDenial.settled, undefined, "protobuf leaves out false");
    });

    test("a permit taken over gRPC is extended over HTTP, and is free again once settled", async (context) => {
      const { post, grpc } = await start(context);
      const api = { policy: "api", key: "a" };

      // "jobs" has two permits. Take both, then extend the first and give it back.
      const jobs = { policy: "jobs", key: "a" };
      const permit = await grpc.call("Reserve", { requests: [jobs, api] });
      assert.equal(permit.permit_ttl_ms, HOUR_MS);

      await grpc.call("Reserve", jobs);
      const full = await post("reserve", jobs);
      assert.partialDeepStrictEqual(full, { allowed: false, ttlMs: 0 });

      const extension = { requests: [jobs, api], id: (permit.reservation as { id: string }).id };
      assert.equal((await post("extend", extension)).extended, true);
      assert.equal((await grpc.call("Settle", permit)).settled, true);
      assert.equal((await post("reserve", jobs)).allowed, true);
    });

    test("a list covers several policies and keys", async (context) => {
      const { post, grpc } = await start(context);
      const requests = [
        { policy: "api", key: "a", cost: 4 },
        { policy: "softly", key: "b", cost: 2 },
      ];

      assert.equal((await post("check", { requests })).allowed, true);

      // The same again would bring "softly" to 4 units, above its hard limit of 3.
      const decision = await grpc.call("CheckLimit", { requests });
      assert.equal((decision.parts as { limit_name: string }[])[1]!.limit_name, "hard");
      assert.partialDeepStrictEqual(decision, { policy: "softly", key: "b", limit_name: "hard" });

      const left = await post("check", { policy: "api", key: "a", cost: 0 });
      assert.equal(left.remaining, 6, "the denial took nothing");
    });

    test("an invalid request over HTTP is a client error that names the field", async (context) => {
      const { http } = await start(context);
      const api = { policy: "api", key: "a" };
      const cases: readonly (readonly [path: string, body: object, field: string])[] = [
        // A single check.
        ["check", { policy: "api" }, "key"],
        ["check", { ...api, id: "" }, "id"],
        ["check", { ...api, id: "i".repeat(129) }, "id"],
        // Reservations, refunds and permits.
        ["reserve", { ...api, ttl: "2d" }, "ttl"],
        ["reserve", { ...api, ttl: "soon" }, "ttl"],
        ["settle", { ...api, id: "", used: 1 }, "id"],
        ["settle", { ...api, id: "i", used: -1 }, "used"],
        ["settle", { ...api, id: "i", used: 1e15 }, "used"],
        ["refund", { ...api, cost: -1 }, "cost"],
        ["settle", { policy: "jobs", key: "", id: "i" }, "key"],
        ["extend", { policy: "jobs", key: "a", id: "" }, "id"],
        // Lists.
        ["check", { requests: [] }, "requests"],
        ["check", { requests: [api, { ...api, cost: -1 }] }, "requests[1].cost"],
      ];

      for (const [path, body, field] of cases) {
        const answer = await http("POST", `/v1/${path}`, body);
        const problem = answer.json as { field: string; detail: string };
        const what = `${path} ${JSON.stringify(body).slice(0, 80)}: ${answer.text}`;
        assert.equal(answer.status, 400, what);
        assert.equal(problem.field, field, what);
        assert.ok(problem.detail.startsWith(field), what);
      }
    });

    test("an invalid request over gRPC is a client error that names the field", async (context) => {
      const { grpc } = await start(context);
      const api = { policy: "api", key: "a" };

      await assert.rejects(grpc.call("Reserve", { ...api, ttl_ms: -1 }), {
        code: status.INVALID_ARGUMENT,
        details: /^ttl_ms must be a duration/,
      });
      await assert.rejects(grpc.call("Extend", api), {
        code: status.INVALID_ARGUMENT,
        details: /^id must be/,
      });
      await assert.rejects(grpc.call("Settle", { reservation: { id: "i" } }), {
        code: status.INVALID_ARGUMENT,
        details: /^requests must be/,
      });
    });
  });
}
