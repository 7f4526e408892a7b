// Service processes that share a Redis with "hybrid": their allowed requests together, their calls to Redis, the result
// of a peek, and the leases of services that stop or are killed.

import assert from "node:assert/strict";
import { after, before, beforeEach, describe, type TestContext, test } from "node:test";
import { eventually } from "tidegate-test-support/eventually";
import { type RedisServer, startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { onlyLong } from "tidegate-test-support/size";
import { startTidegate } from "tidegate-test-support/tidegate-process";
import { createGrpcClient, createHttpClient } from "./service-support.ts";

/** A century is a window that no test sees the end of. */
const LIMITS = `
coordination: hybrid
policies:
  bucket: { timeout: 1s, onStoreFailure: deny, limits: [{ algorithm: token-bucket, capacity: 4000, refill: 200/s }] }
  plan: { timeout: 1s, onStoreFailure: deny, limits: [{ algorithm: fixed-window, limit: 3000, window: 36500d }] }
  blink: { timeout: 1s, onStoreFailure: deny, limits: [{ algorithm: fixed-window, limit: 3000, window: 200ms }] }
`;
/** These leases last longer than the test. */
const LONG_LEASES = `
policies:
  plan:
    coordination: hybrid
    syncInterval: 10s
    timeout: 1s
    limits: [{ algorithm: fixed-window, limit: 1000, window: 36500d }]
  window:
    coordination: hybrid
    syncInterval: 10s
    timeout: 1s
    limits: [{ algorithm: fixed-window, limit: 1000, window: 3s }]
  bucket:
    coordination: hybrid
    syncInterval: 10s
    timeout: 1s
    limits: [{ algorithm: token-bucket, capacity: 1000, refill: 100/s }]
`;

interface Answer {
  readonly allowed: boolean;
  readonly remaining: number;
  readonly source: string;
  readonly retryAfterMs: number | null;
}

/** Starts a service process, and returns functions to call it. */
async function start(context: TestContext, redis: RedisServer, file: string) {
  const service = await startTidegate(`store: ${redis.url}\n${file}`);
  const http = createHttpClient(service.httpPort);
  const admin = createHttpClient(service.adminPort);
  const grpc = createGrpcClient(service.grpcPort);
  context.after(async () => {
    grpc.close();
    await service.stop();
  });
  const check = async (policy: string, cost = 1) => {
    const { json } = await http("POST", "/v1/check", { policy, key: "a", cost });
    return json as Answer;
  };
  const status = async (policy: string) => {
    return (await http("GET", `/v1/status?policy=${policy}&key=a`)).json as Answer;
  };
  const metric = async (series: string) => {
    const { text } = await admin("GET", "/metrics");
    const line = text.split("\n").find((one) => one.startsWith(`${series} `));
    return line === undefined ? undefined : Number(line.slice(series.length + 1));
  };
  const held = async (policy: string) => {
    return (await metric(`rate_limiter_lease_held_units{policy="${policy}"}`))!;
  };
  const units = (policy: string, event: string) => {
    return metric(`rate_limiter_lease_units_total{policy="${policy}",event="${event}"}`);
  };
  return { service, http, grpc, check, status, metric, held, units };
}

type Node = Awaited<ReturnType<typeof start>>;

/** The load is repeated until enough requests are decided, since a busy machine is slow. */
const LOAD_MS = 3_000;
const LOAD_MS_MAX = 60_000;
const BATCH = 200;

interface Decided {
  readonly policy: string;
  /** gRPC leaves out false. */
  readonly allowed?: boolean;
  readonly source: string;
}

/** Asks for one key of each policy for a while, over HTTP and gRPC, one by one and in batches. */
async function load(node: Node, endMs: number, count: (decision: Decided) => void) {
  const requests = ["bucket", "plan"].flatMap((policy) => {
    return Array.from({ length: BATCH / 2 }, () => ({ policy, key: "a" }));
  });
  const each = async (ask: () => Promise<readonly Decided[]>) => {
    while (performance.now() < endMs) {
      for (const decision of await ask()) count(decision);
    }
  };
  type Decisions = { readonly decisions: readonly Decided[] };
  await Promise.all([
    each(async () => {
      return ((await node.http("POST", "/v1/check-each", { requests })).json as Decisions)
        .decisions;
    }),
    each(async () => {
      return (await node.grpc.call("CheckLimits", { requests })).decisions as never;
    }),
    each(async () => [(await node.grpc.call("CheckLimit", requests[0]!)) as never]),
  ]);
}

/** Script calls that Redis has been asked for. */
async function scriptCalls({ client }: RedisServer): Promise<number> {
  const text = await client.info("commandstats");
  const counts = [...text.matchAll(/^cmdstat_eval(?:sha)?:calls=(\d+)/gm)];
  return counts.reduce((sum, [, calls]) => sum + Number(calls), 0);
}

describe("services with leases", { skip: withoutRedis }, () => {
  let redis: RedisServer;
  before(async () => {
    redis = await startRedis();
  });
  after(() => redis.stop());
  beforeEach(() => redis.client.flushall());

  test("under load, two services keep the limit, waste little of it and call Redis rarely", {
    skip: onlyLong,
  }, async (context) => {
    const nodes = [await start(context, redis, LIMITS), await start(context, redis, LIMITS)];
    const callsBefore = await scriptCalls(redis);
    const passed: Record<string, number> = { bucket: 0, plan: 0 };
    let decided = 0;
    let leased = 0;
    let firstMs = Number.POSITIVE_INFINITY;
    const startMs = performance.now();
    const count = ({ policy, allowed, source }: Decided) => {
      firstMs = Math.min(firstMs, performance.now());
      decided += 1;
      if (source === "lease") leased += 1;
      if (allowed) passed[policy]! += 1;
    };
    const refilled = (sinceMs: number) => (performance.now() - sinceMs) / 5;
    const isAboveLimit = () => decided > 2 * (4_000 + refilled(startMs));
    const isMostlyUsed = () =>
      passed.bucket! >= 0.95 * (4_000 + refilled(firstMs)) && passed.plan! >= 0.95 * 3_000;
    const waitsOf = async ({ metric }: Node) => {
      const series = (policy: string) => `rate_limiter_lease_waits_total{policy="${policy}"}`;
      return (await metric(series("bucket")))! + (await metric(series("plan")))!;
    };
    let waits: number;
    let isUsedUp: boolean;
    let isShown: boolean;
    do {
      const endMs = performance.now() + LOAD_MS;
      await Promise.all(nodes.map((node) => load(node, endMs, count)));
      isUsedUp = isAboveLimit() && isMostlyUsed();
      waits = (await waitsOf(nodes[0]!)) + (await waitsOf(nodes[1]!));
      isShown = isUsedUp && waits <= 0.05 * decided;
    } while (!isShown && performance.now() < startMs + LOAD_MS_MAX);
    const max = 4_000 + Math.ceil(refilled(startMs));
    const calls = (await scriptCalls(redis)) - callsBefore;
    const result = `${JSON.stringify(passed)} of ${decided} allowed, ${calls} calls`;
    context.diagnostic(result);
    assert.ok(isUsedUp, `the limit is not used up: ${result}`);
    assert.ok(passed.bucket! <= max, `${max} at most: ${result}`);
    assert.ok(passed.plan! <= 3_000, result);
    assert.ok(calls <= 0.05 * decided, result);

    // The books of all metrics, one beside the other.
    let all = 0;
    for (const { metric, units } of nodes) {
      for (const policy of ["bucket", "plan"]) {
        for (const allowed of [true, false]) {
          const labels = `policy="${policy}",allowed="${allowed}",source="lease"`;
          all += (await metric(`rate_limiter_request_total{${labels}}`))!;
        }
        assert.ok((await units(policy, "granted"))! > 0);
      }
    }
    assert.equal(all, leased, "the metrics count the decisions by leases");
    // A busy machine may exceed the timeout of a few.
    assert.ok(leased >= 0.95 * decided, `${leased} of ${decided} were decided by leases`);
    assert.ok(waits > 0 && waits <= 0.05 * decided, `${waits} waited`);
  });

  test("a status takes nothing and includes the leased units of the node", {
    skip: onlyLong,
  }, async (context) => {
    const [one, other] = [
      await start(context, redis, LONG_LEASES),
      await start(context, redis, LONG_LEASES),
    ];
    for (const node of [one, other]) {
      for (const event of ["granted", "returned", "expired"]) {
        const series = `rate_limiter_lease_events_total{policy="plan",event="${event}"}`;
        assert.equal(await node.metric(series), 0, "a series from the start");
        assert.equal(await node.units("plan", event), 0);
      }
      assert.equal(await node.held("plan"), 0);
      assert.equal(await node.metric('rate_limiter_lease_waits_total{policy="plan"}'), 0);
    }
    let used = 0;
    let unleased = 0;
    // Unused units return after a second. A slow machine may need another attempt.
    const held = await eventually(async () => {
      const { allowed, source } = await one.check("plan", 7);
      used += 7;
      if (source === "store") unleased += 7;
      assert.deepEqual([allowed, source], [true, "lease"]);
      const held = await one.held("plan");
      assert.ok(held > 0, `${held}`);
      const back = (await one.units("plan", "returned"))! + (await one.units("plan", "expired"))!;
      assert.equal((await one.units("plan", "granted"))! - back, held + used - unleased);
      for (let times = 0; times < 2; times += 1) {
        assert.equal((await one.status("plan")).remaining, 1_000 - used);
        assert.equal((await other.status("plan")).remaining, 1_000 - used - held);
      }
      const peeked = await one.grpc.call("GetStatus", { policy: "plan", key: "a" });
      const { allowed: would, remaining, source: from } = peeked;
      assert.deepEqual([would, remaining, from], [true, 1_000 - used, "store"]);
      assert.equal(await one.held("plan"), held);
      return held;
    });
    const spent = await one.grpc.call("CheckLimit", { policy: "plan", key: "a", cost: held });
    assert.deepEqual([spent.allowed, spent.source], [true, "lease"]);
    used += held;
    // A lease that is on its way is neither in Redis nor in hand.
    await eventually(async () => {
      assert.equal((await one.status("plan")).remaining, 1_000 - used);
    });
  });

  test("unspent units are returned, or expire with their window", {
    skip: onlyLong,
  }, async (context) => {
    const { check, status, held, units } = await start(context, redis, LIMITS);
    let used = 0;
    for (const [policy, event, other] of [
      ["plan", "returned", "expired"],
      ["blink", "expired", "returned"],
    ] as const) {
      await eventually(async () => {
        used += Number(policy === "plan");
        assert.equal((await check(policy)).source, "lease");
      });
      const granted = (await units(policy, "granted"))!;
      assert.ok(granted > 1, `${granted}`);
      await eventually(async () => {
        assert.deepEqual([await held(policy), await units(policy, event)], [0, granted - 1]);
      });
      assert.equal(await units(policy, other), 0);
      assert.equal(await units(policy, "granted"), granted);
    }
    assert.equal((await status("plan")).remaining, 3_000 - used);
  });

  test("a stopping service returns its leases, and another service can use the units", async (context) => {
    const [one, other] = [
      await start(context, redis, LONG_LEASES),
      await start(context, redis, LONG_LEASES),
    ];
    let used = 0;
    await eventually(async () => {
      assert.ok((await one.check("plan")).allowed);
      used += 1;
      const held = await one.held("plan");
      assert.ok(held > 0);
      assert.equal((await other.status("plan")).remaining, 1_000 - used - held);
    });
    one.grpc.close();
    await one.service.drain();
    const left = 1_000 - used;
    assert.equal((await other.status("plan")).remaining, left);
    assert.ok((await other.check("plan", left)).allowed);
    assert.ok(!(await other.check("plan")).allowed);
  });

  test("the leases of a killed service are lost until the limit refills", async (context) => {
    const [one, other] = [
      await start(context, redis, LONG_LEASES),
      await start(context, redis, LONG_LEASES),
    ];
    for (const policy of ["window", "bucket", "plan"]) {
      await eventually(async () => assert.equal((await one.check(policy)).source, "lease", policy));
    }
    const unspent = (await one.status("plan")).remaining;
    await one.service.stop();
    const left = (await other.status("plan")).remaining;
    assert.ok(left < unspent, `${left} left: it held nothing`);
    const went = await other.check("plan", left);
    assert.deepEqual([went.allowed, went.source], [true, "store"]);
    assert.ok(!(await other.check("plan")).allowed, "what was held is lost, and nothing is over");
    for (const policy of ["window", "bucket"]) {
      await eventually(async () => {
        assert.equal((await other.status(policy)).remaining, 1_000, policy);
      });
      assert.ok((await other.check(policy, 1_000)).allowed, policy);
    }
  });
});
