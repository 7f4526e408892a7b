// Scaling and rolling updates under load, in real time, on a replayed cluster (replayed-cluster.ts). Several kinds of
// clients call all the time, each under a policy of its own that allows a key LIMIT calls. While pods come and go,
// no call may fail, and no key may get a fresh limit.

import assert from "node:assert/strict";
import { startRedis } from "tidegate-test-support/redis-server";
import { describe, type TestContext, test } from "vitest";
import { type Driver, startDrivers } from "../clients/drivers.ts";
import { startQuotaEnvoy } from "../proxies/quota-envoy.ts";
import { HEADLESS, ReplayedCluster, waitSeconds } from "./replayed-cluster.ts";
import { type Caller, envoy, grpcGo, grpcJs, nodeHttp, tidegateClient } from "./rollout-callers.ts";

const LIMIT = 50;
/** The callers with a connection to each pod. The others have only one. */
const BALANCED = ["grpc-js", "grpc-go", "http"];

/** Returns the settings of the pods, with a policy for each kind of caller. */
function configurationOf(drivers: readonly Driver[], { hasRedis }: { hasRedis: boolean }) {
  const limits = [{ algorithm: "token-bucket", capacity: LIMIT, refill: "1/d" }];
  const names = [...BALANCED, "envoy", "quota", ...drivers.map(({ name }) => name)];
  return {
    access: { anonymous: { permissions: ["check", "reserve"] } },
    policies: Object.fromEntries(
      names.map((name) => [name, { limits, timeout: hasRedis ? "1s" : undefined }]),
    ),
    // Six pods may share two cores here.
    gossip: hasRedis ? undefined : { interval: "500ms" },
    envoy: {
      domains: { edge: { descriptors: [{ key: "key", policy: "envoy" }] } },
      quotas: [{ domain: "edge", bucket: { name: "api" }, policy: "quota" }],
    },
  };
}

async function connectCallers(
  context: TestContext,
  cluster: ReplayedCluster,
  drivers: readonly Driver[],
) {
  const callers: Record<string, Caller> = {
    envoy: await envoy(context, cluster),
    http: await nodeHttp(cluster),
    "grpc-go": await grpcGo(context, cluster),
    "grpc-js": grpcJs(context, cluster),
  };
  for (const driver of drivers) callers[driver.name] = await tidegateClient(cluster, driver);
  return callers;
}

/** Starts three pods and all callers. `finish` stops the callers, and checks that none failed or got too much. */
async function startUnderLoad(context: TestContext, store: string) {
  const redis = store === "Redis" ? await startRedis() : undefined;
  const drivers = startDrivers();
  context.onTestFinished(async () => {
    await Promise.all([redis, ...drivers].map((running) => running?.stop()));
  });

  const config = configurationOf(drivers, { hasRedis: redis !== undefined });
  const cluster = new ReplayedCluster(context, `${JSON.stringify(config)}\n`, redis?.url);
  await cluster.scale(3);

  const callers = await connectCallers(context, cluster, drivers);
  await waitSeconds(1);

  const stopping = new AbortController();
  context.onTestFinished(() => stopping.abort());
  const { signal } = stopping;
  const loads = Object.entries(callers).map(([name, caller]) =>
    callUntilAborted(name, caller, signal),
  );

  async function finish(): Promise<void> {
    stopping.abort();
    const results = await Promise.all(loads);
    for (const result of results) context.annotate(JSON.stringify(result));

    assert.deepEqual(
      results.filter(({ failed }) => failed > 0),
      [],
    );
    // Gossip is approximate, but a pod without the counts would allow a whole limit more.
    for (const { overLimit } of results) assert.ok(redis ? overLimit === 0 : overLimit < LIMIT);
    assert.doesNotMatch(cluster.log, /rejected a gossip message|does not list this node/);
  }
  return { cluster, finish };
}

/** Every fourth call has the same key. The others use a key for three times its limit, and then the next one. */
async function callUntilAborted(name: string, caller: Caller, signal: AbortSignal) {
  const result = { name, calls: 0, allowed: 0, overLimit: 0, failed: 0, lastError: "" };
  const allowedByKey = new Map<string, number>();
  while (!signal.aborted) {
    const key = result.calls % 4 === 0 ? "same" : `key-${Math.floor(result.calls / (4 * LIMIT))}`;
    await waitSeconds(BALANCED.includes(name) ? 0.05 : 0.2);
    try {
      if (await caller(key)) {
        const allowedOfKey = (allowedByKey.get(key) ?? 0) + 1;
        allowedByKey.set(key, allowedOfKey);
        result.allowed += 1;
        if (allowedOfKey > LIMIT) result.overLimit += 1;
      }
    } catch (error) {
      result.failed += 1;
      result.lastError = String(error);
    }
    result.calls += 1;
  }
  return result;
}

/** Returns the calls of the next 30 seconds: for each balanced caller, by pod. */
async function watchCalls(context: TestContext, { ready }: ReplayedCluster): Promise<number[][]> {
  const scrape = () =>
    Promise.all(ready.map(async (ip) => (await fetch(`http://${ip}:8082/metrics`)).text()));
  const count = (page: string, name: string) =>
    page
      .split("\n")
      .filter((line) => line.startsWith(`rate_limiter_request_total{policy="${name}"`))
      .reduce((sum, line) => sum + Number(line.split(" ").at(-1)), 0);

  const [before, after] = await Promise.all([scrape(), waitSeconds(30).then(scrape)]);
  const calls = BALANCED.map((name) =>
    after.map((page, pod) => count(page, name) - count(before[pod]!, name)),
  );

  context.annotate(
    calls.map((byPod, index) => `${BALANCED[index]}: ${byPod.join(", ")}`).join(" | "),
  );
  return calls;
}

describe("pods under load", { tags: "release" }, () => {
  for (const store of ["Redis", "gossip"]) {
    test(`${store}: from 3 to 6 pods and back, the calls spread and none fails`, async (context) => {
      const { cluster, finish } = await startUnderLoad(context, store);
      // An Envoy with the quota filter keeps one stream open to a pod, which the scaling must not break.
      const quota = await startQuotaEnvoy([await cluster.openService(8081)]);
      context.onTestFinished(quota.stop);
      await fetch(quota.url);

      let calls = await watchCalls(context, cluster);
      await cluster.scale(6);
      // A gRPC connection lasts up to six minutes, so only the round after those is checked.
      for (let seconds = 0; seconds <= 360; seconds += 30) {
        await fetch(quota.url);
        calls = await watchCalls(context, cluster);
      }
      const stats = await fetch(`${quota.adminUrl}/stats?filter=tidegate.upstream_rq_`);
      const streams = await stats.text();

      await cluster.scale(3);
      await watchCalls(context, cluster);
      await finish();

      // Each of the six pods got more than half of an even share.
      for (const byPod of calls) {
        const evenShare = byPod.reduce((sum, count) => sum + count) / 6;
        assert.ok(Math.min(...byPod) > evenShare / 2, String(byPod));
      }
      // The first quota stream is still open.
      assert.match(streams, /rq_active: 1\n.*rq_total: 1\n/s);
    });

    test(`${store}: a rolling update with a warm DNS cache loses no call`, async (context) => {
      const { cluster, finish } = await startUnderLoad(context, store);
      // Let the DNS cache of 30 seconds expire, and fill it anew just before the update.
      await waitSeconds(35);
      await cluster.lookUp(HEADLESS);
      await cluster.update();
      await watchCalls(context, cluster);
      await finish();
    });
  }
});
