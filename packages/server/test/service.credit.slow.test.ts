// Service processes that share a Redis under the coordination "hybrid". A node allows some requests on credit, without
// asking Redis, and pays that debt later. So the nodes together may exceed a limit by the default overshoot of a
// quarter, but they call Redis far less often.

import assert from "node:assert/strict";
import type { Decision } from "tidegate";
import { eventually } from "tidegate-test-support/eventually";
import { type RedisServer, startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { startTidegate } from "tidegate-test-support/tidegate-process";
import { afterAll, beforeAll, beforeEach, describe, type TestContext, test } from "vitest";
import { DEFAULT_OVERSHOOT } from "../../tidegate/src/policy/policy-options.ts";
import { adminOf } from "./frontends/admin/support.ts";
import { createGrpcClient, createHttpClient } from "./service-support.ts";
import { readSeries } from "./telemetry/read-series.ts";

const BUCKET_CAPACITY = 4_000;
const REFILL_PER_S = 200;
const PLAN_LIMIT = 3_000;

/** A century is a window that no test sees the end of. */
const FILE = `
coordination: hybrid
policies:
  bucket:
    timeout: 1s
    onStoreFailure: deny
    limits: [{ algorithm: token-bucket, capacity: ${BUCKET_CAPACITY}, refill: ${REFILL_PER_S}/s }]
  plan:
    timeout: 1s
    onStoreFailure: deny
    limits: [{ algorithm: fixed-window, limit: ${PLAN_LIMIT}, window: 36500d }]
  two-limits:
    timeout: 1s
    limits:
      - { algorithm: token-bucket, name: small, capacity: 100, refill: 2/s }
      - { algorithm: token-bucket, name: large, capacity: 1000, refill: 100/s }
`;
const POLICIES = ["bucket", "plan"] as const;

const MAX_CALLS_PER_REQUEST = 0.05;

/** Starts a service process, and waits until it gives credit. */
async function start(context: TestContext, redis: RedisServer) {
  const service = await startTidegate(`store: ${redis.url}\n${FILE}`);
  const http = createHttpClient(service.httpPort);
  const grpc = createGrpcClient(service.grpcPort);
  context.onTestFinished(async () => {
    grpc.close();
    await service.stop();
  });
  const ask = async (call: string, policy: string, key = "a") =>
    (await http("POST", `/v1/${call}`, { policy, key })).json as Decision;
  await eventually(async () =>
    assert.equal((await ask("check", "bucket", "warm")).source, "credit"),
  );
  return { service, http, grpc, ask };
}

type Node = Awaited<ReturnType<typeof start>>;

/** Sends 20 requests for one key of each policy, half over HTTP and half over gRPC. */
async function sendBatch({ http, grpc }: Node): Promise<Decision[]> {
  const requests = POLICIES.flatMap((policy) => Array(10).fill({ policy, key: "a" }));
  const answers = await Promise.all([
    http("POST", "/v1/check-each", { requests }).then(({ json }) => json),
    grpc.call("CheckLimits", { requests }),
  ]);
  return answers.flatMap((answer) => (answer as { decisions: Decision[] }).decisions);
}

/** The decisions of all requests so far. In a round, each node gets 20 requests for each policy. */
class Traffic {
  readonly decisions: Decision[] = [];

  async send(nodes: readonly Node[], { rounds }: { rounds: number }): Promise<void> {
    for (let round = 0; round < rounds; round += 1) {
      const batches = await Promise.all(nodes.map(sendBatch));
      this.decisions.push(...batches.flat());
    }
  }

  countOnCredit(): number {
    return this.decisions.filter(({ source }) => source === "credit").length;
  }

  countAllowed(name: string): number {
    return this.decisions.filter(({ policy, allowed }) => allowed && policy === name).length;
  }
}

async function assertMetricsCountCredit(nodes: readonly Node[], traffic: Traffic): Promise<void> {
  let inMetrics = 0;
  for (const node of nodes) inMetrics += await countCredit(node);

  const checksOfStart = nodes.length;
  assert.equal(inMetrics, traffic.countOnCredit() + checksOfStart);
}

/** Asserts that a policy has allowed its limit, and at most the overshoot more. */
function assertWithinBound(
  context: TestContext,
  traffic: Traffic,
  { policy, limit }: { policy: string; limit: number },
): void {
  const allowed = traffic.countAllowed(policy);
  const bound = Math.ceil(limit * (1 + DEFAULT_OVERSHOOT));

  const result = `${policy}: ${allowed} allowed, limit ${Math.ceil(limit)}, bound ${bound}`;
  context.annotate(result);
  assert.ok(allowed >= limit && allowed <= bound, result);
}

function assertFewCalls(context: TestContext, traffic: Traffic, calls: number): void {
  const requests = traffic.decisions.length;
  const onCredit = traffic.countOnCredit();

  const result = `${requests} requests, ${onCredit} on credit, ${calls} calls to Redis`;
  context.annotate(result);
  assert.ok(onCredit > 0 && calls <= MAX_CALLS_PER_REQUEST * requests, result);
}

/** Returns the number of requests that a node has decided on credit, by its metrics. */
async function countCredit({ service }: Node): Promise<number> {
  const { text } = await createHttpClient(service.adminPort)("GET", "/metrics");
  return [...readSeries(text)]
    .filter(([name]) => /^rate_limiter_request_total.*source="credit"/.test(name))
    .reduce((sum, [, count]) => sum + count, 0);
}

async function countScriptCalls({ client }: RedisServer): Promise<number> {
  const text = await client.info("commandstats");
  const counts = [...text.matchAll(/^cmdstat_eval(?:sha)?:calls=(\d+)/gm)];
  return counts.reduce((sum, [, calls]) => sum + Number(calls), 0);
}

describe("services with credit", { skip: withoutRedis }, () => {
  let redis: RedisServer;
  beforeAll(async () => {
    redis = await startRedis();
  });
  afterAll(() => redis.stop());
  beforeEach(() => redis.client.flushall());

  test("three services keep the bound and call Redis rarely, although one is killed", {
    tags: "release",
  }, async (context) => {
    const nodes = await Promise.all([1, 2, 3].map(() => start(context, redis)));
    const callsBefore = await countScriptCalls(redis);
    const startMs = performance.now();
    const traffic = new Traffic();

    // So far, both policies stay below their limits.
    await traffic.send(nodes, { rounds: 25 });
    await assertMetricsCountCredit(nodes, traffic);

    // stop() sends SIGKILL. It comes right after an answer, so the service still has debts.
    await traffic.send(nodes, { rounds: 5 });
    await nodes.pop()!.service.stop();

    // The survivors get several times the limits, and then more until they have caught up with the refill.
    await traffic.send(nodes, { rounds: 500 });
    const bucketLimit = await eventually(async () => {
      await traffic.send(nodes, { rounds: 10 });
      const limit = BUCKET_CAPACITY + (REFILL_PER_S * (performance.now() - startMs)) / 1_000;
      assert.ok(traffic.countAllowed("bucket") >= limit, "the survivors use the whole refill");
      return limit;
    });

    assertWithinBound(context, traffic, { policy: "bucket", limit: bucketLimit });
    assertWithinBound(context, traffic, { policy: "plan", limit: PLAN_LIMIT });
    assertFewCalls(context, traffic, (await countScriptCalls(redis)) - callsBefore);
  });

  test("explain shows every limit of a key that is denied for its debt", async (context) => {
    const { service, ask } = await start(context, redis);
    const explanation = await eventually(async () => {
      for (let count = 0; count < 30; count += 1) await ask("check", "two-limits");
      const found = await adminOf(service.adminPort).explain({ policy: "two-limits", key: "a" });
      assert.equal(found.source, "credit");
      return found;
    });

    assert.partialDeepStrictEqual(explanation, {
      allowed: false,
      estimated: true,
      limits: [{ name: "small", remaining: 0 }, { name: "large" }],
    });
  });

  test("a stopping service pays its debts", async (context) => {
    const [leaving, other] = await Promise.all([start(context, redis), start(context, redis)]);
    let used = 0;

    // The first checks of a key may go to Redis. Go on until one leaves a debt.
    await eventually(async () => {
      used += 1;
      assert.equal((await leaving.ask("check", "plan")).source, "credit");
    });

    leaving.grpc.close();
    await leaving.service.drain();

    assert.equal((await other.ask("peek", "plan")).remaining, PLAN_LIMIT - used);
  });
});
