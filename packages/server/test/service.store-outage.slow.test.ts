// A service whose Redis is killed, frozen, missing at the start, or one of several. After some failed calls, the
// circuit to that Redis opens, and each policy answers by its `onStoreFailure`: "api" allows, "login" denies, and
// "search" counts in memory. The tests follow the responses, /readyz, the metrics and the log through the outage and
// the recovery. The numbers of the traps are those of the table in test/README.md.

import assert from "node:assert/strict";
import { eventually } from "tidegate-test-support/eventually";
import { freePort } from "tidegate-test-support/free-port";
import { startRedis, startRedisCluster, withoutRedis } from "tidegate-test-support/redis-server";
import { startTidegate } from "tidegate-test-support/tidegate-process";
import { describe, type TestContext, test } from "vitest";
import { accepted, load } from "./config/support.ts";
import { createHttpClient, startTestService } from "./service-support.ts";

const FILE = `
access: { anonymous: { permissions: [check, hold, reset] } }
policies:
  api:
    onStoreFailure: allow
    limits: [{ algorithm: fixed-window, limit: 100, window: 36500d }]
  login:
    onStoreFailure: deny
    limits: [{ algorithm: fixed-window, limit: 100, window: 36500d }]
  search:
    limits: [{ algorithm: fixed-window, limit: 100, window: 36500d }]
`;
const POLICIES = ["api", "login", "search"];
/** So many failed checks of each policy open a circuit. */
const CHECKS_TO_OPEN = 5;

interface Readyz {
  readonly ready: boolean;
  readonly store: string;
  readonly reason?: string;
  readonly circuits: readonly { readonly node: string; readonly state: string }[];
}

/**
 * Starts a service with this store, in this process.
 * @param options.timeout longer than any stall of this machine, unless the test needs timeouts to pass.
 */
async function serve(context: TestContext, store: string, { timeout = "1s" } = {}) {
  const { policies: written, access } = accepted(await load(FILE));
  const policies = Object.fromEntries(
    Object.entries(written).map(([name, policy]) => [name, { ...policy, timeout }]),
  );
  const started = await startTestService(context, { policies, store, access: access! });
  const admin = createHttpClient(started.service.addresses.admin.port);

  const ask = async (policy: string, key = "a") => {
    const answer = await started.http("POST", "/v1/check", { policy, key });
    assert.equal(answer.status, 200, answer.text);
    return answer.json as { allowed: boolean; source: string; remaining: number };
  };
  /** Sends enough checks to open a circuit, and returns the decisions of the three policies. */
  const askAll = async () => {
    for (let times = 0; times < CHECKS_TO_OPEN; times += 1) {
      for (const policy of POLICIES) await ask(policy);
    }
    const answers = await Promise.all(POLICIES.map((policy) => ask(policy)));
    return answers.map(({ allowed, source }) => `${source} ${allowed}`);
  };
  const metric = async (series: string) => {
    const { text } = await admin("GET", "/metrics");
    const line = text.split("\n").find((sample) => sample.startsWith(`${series} `));
    return line === undefined ? undefined : Number(line.slice(series.length + 1));
  };
  const readyz = async () => {
    const { status, json } = await started.http("GET", "/readyz");
    return { status, ...(json as Readyz) };
  };
  /** The lines about circuits, without those at the level debug. */
  const circuitLines = () => {
    const lines = started.log.lines.filter(({ message }) => message.startsWith("circuit "));
    return lines.filter(({ level }) => level !== "debug");
  };

  return { ...started, ask, askAll, metric, readyz, circuitLines };
}

const CIRCUIT_STATE = 'rate_limiter_store_circuit_state{node=""}';
const CLOSED = 0;

// The source and `allowed` of a decision, for each of POLICIES.
const DEGRADED = ["fail-open true", "fail-closed false", "fallback true"];
const HEALTHY = ["store true", "store true", "store true"];

type TestService = Awaited<ReturnType<typeof serve>>;

/** Sends rounds of checks until the three policies decide like this. */
async function waitForDecisions({ askAll }: TestService, expected: string[]): Promise<void> {
  // An attempt sends many requests.
  const pauseMs = 250;
  await eventually(async () => assert.deepEqual(await askAll(), expected), undefined, pauseMs);
}

async function assertReadyWithOpenCircuit({ readyz }: TestService): Promise<void> {
  const down = await eventually(async () => {
    const answer = await readyz();
    assert.notEqual(answer.circuits[0]!.state, "closed");
    return answer;
  });
  assert.partialDeepStrictEqual(down, { status: 200, ready: true, store: "unavailable" });
  assert.equal(down.circuits.length, 1);
}

/** Without Redis, a settlement is put off and a refund fails, unless the policy counts in memory. */
async function assertOtherCallsDegrade({ http }: TestService): Promise<void> {
  const settle = { policy: "api", key: "a", id: "i", used: 1 };
  assert.match((await http("POST", "/v1/settle", settle)).text, /"settled":false,"pending":true/);
  assert.equal((await http("POST", "/v1/refund", { policy: "api", key: "a" })).status, 503);
  const countedLocally = { policy: "search", key: "b" };
  assert.match((await http("POST", "/v1/refund", countedLocally)).text, /"source":"fallback"/);
  assert.equal((await http("POST", "/v1/reset", countedLocally)).text, "{}");
}

async function assertDegradedDecisionsAreCounted({ metric }: TestService): Promise<void> {
  for (const [policy, mode] of Object.entries({ api: "allow", login: "deny", search: "local" })) {
    const count = await metric(`rate_limiter_degraded_total{policy="${policy}",mode="${mode}"}`);
    assert.ok(count !== undefined && count >= 2, `${policy}: ${count}`);
  }
}

async function assertRequestsAreNotLogged({ askAll, log }: TestService): Promise<void> {
  const before = log.lines.length;
  const requestsPerRound = (CHECKS_TO_OPEN + 1) * POLICIES.length;
  for (let sent = 0; sent < 1_000; sent += requestsPerRound) await askAll();

  // Two lines may come by the clock: after a second, and after five.
  const added = log.lines.slice(before).filter(({ level }) => level !== "debug");
  for (const { message } of added)
    assert.match(message, /^(the store is unavailable|cannot sync limit changes)/);
  assert.ok(added.length <= 2, `${added.length} lines`);
}

describe("store outage", { skip: withoutRedis }, () => {
  test("onStoreFailure answers while Redis is killed, and the service recovers", async (context) => {
    const redis = await startRedis();
    context.onTestFinished(() => redis.stop());
    const service = await serve(context, redis.url);
    const { metric, readyz, circuitLines } = service;
    // On a busy machine, the first connection may be too slow. That is an outage with lines of its own.
    await waitForDecisions(service, HEALTHY);
    assert.equal(await metric(CIRCUIT_STATE), CLOSED);
    const linesBefore = circuitLines().length;

    // The outage.
    await redis.stop();
    await waitForDecisions(service, DEGRADED);
    await assertReadyWithOpenCircuit(service);
    await assertOtherCallsDegrade(service);
    await assertDegradedDecisionsAreCounted(service);
    await assertRequestsAreNotLogged(service);

    // The recovery.
    const restarted = await startRedis({ port: redis.port });
    context.onTestFinished(() => restarted.stop());
    await waitForDecisions(service, HEALTHY);
    await eventually(async () => {
      assert.deepEqual(await metric(CIRCUIT_STATE), CLOSED);
      const { store, circuits } = await readyz();
      assert.equal(store, "reachable");
      assert.equal(circuits[0]!.state, "closed");
    });

    const lines = circuitLines().slice(linesBefore);
    assert.deepEqual(
      lines.map(({ level, fields }) => ({ level, state: (fields as { state: string }).state })),
      [
        { level: "warn", state: "open" },
        { level: "info", state: "closed" },
      ],
    );
    const { node, reason } = lines[0]!.fields as { node: string; reason: string };
    assert.equal(node, redis.url);
    assert.match(reason, /ECONNREFUSED|closed|reset/i);
  });

  test("by default, a limit of 100 allows 100 without Redis", async (context) => {
    const { ask } = await serve(context, `redis://127.0.0.1:${await freePort()}`);
    let allowed = 0;
    for (let times = 0; times < 120; times += 1) allowed += Number((await ask("search")).allowed);
    assert.equal(allowed, 100);
  });

  test("late answers of a frozen Redis are counted", async (context) => {
    const redis = await startRedis();
    context.onTestFinished(() => redis.stop());
    const { ask, metric } = await serve(context, redis.url, { timeout: "50ms" });
    const remainingInRedis = () => {
      return eventually(async () => {
        const answer = await ask("api");
        assert.equal(answer.source, "store");
        return answer.remaining;
      });
    };
    const before = await remainingInRedis();

    process.kill(redis.pid, "SIGSTOP");
    let source: string;
    try {
      ({ source } = await ask("api"));
    } finally {
      process.kill(redis.pid, "SIGCONT");
    }
    assert.equal(source, "fail-open");

    const late = 'rate_limiter_late_answers_total{policy="api"}';
    await eventually(async () => assert.ok((await metric(late))! >= 1));
    assert.ok(
      (await remainingInRedis()) <= before - 2,
      "the late call and this one took a unit each",
    );
  });

  test("a service starts without Redis, answers by onStoreFailure, and recovers", async (context) => {
    const port = await freePort();
    const service = await startTidegate(`store: redis://127.0.0.1:${port}\n${FILE}`);
    context.onTestFinished(() => service.stop());
    const http = createHttpClient(service.httpPort);
    const sources = async () => {
      const answers: string[] = [];
      for (const policy of POLICIES) {
        const { json } = await http("POST", "/v1/check", { policy, key: "a" });
        answers.push((json as { source: string }).source);
      }
      return answers;
    };

    assert.deepEqual(await sources(), ["fail-open", "fail-closed", "fallback"]);

    const redis = await startRedis({ port });
    context.onTestFinished(() => redis.stop());
    await eventually(async () => assert.deepEqual(await sources(), ["store", "store", "store"]));
    await eventually(async () => {
      const { status, json } = await http("GET", "/readyz");
      assert.equal(status, 200);
      assert.equal((json as Readyz).store, "reachable");
    });
  });

  test("trap 24: a wrong password is in /readyz and in the log before any request", async (context) => {
    const redis = await startRedis();
    context.onTestFinished(() => redis.stop());
    const { log, readyz } = await serve(context, redis.url.replace("//", "//tidegate:wrong@"));

    await eventually(async () => {
      const { store, reason } = await readyz();
      assert.equal(store, "unavailable");
      assert.match(reason!, /WRONGPASS/);
    });
    // On a busy machine, the first ping may time out.
    const lines = log.lines.filter(({ message }) => message === "the store is unavailable");
    assert.match(JSON.stringify(lines), /WRONGPASS/);
  });

  test("trap 27: a Redis that may evict limited keys causes one line of the log", async (context) => {
    const redis = await startRedis({ args: ["--maxmemory-policy", "allkeys-lru"] });
    context.onTestFinished(() => redis.stop());
    const { log } = await serve(context, redis.url);
    const lines = () =>
      log.lines.filter(({ message }) => message.startsWith("Redis has maxmemory"));

    await eventually(() => assert.equal(lines().length, 1));
    const { level, fields } = lines()[0]!;
    assert.equal(level, "warn");
    assert.deepEqual(fields, { code: "TIDEGATE_REDIS_EVICTS" });
  });

  test("each master of a Redis Cluster has its own circuit", {
    tags: "release",
  }, async (context) => {
    const cluster = await startRedisCluster();
    context.onTestFinished(() => cluster.stop());

    // By default, a Cluster that lacks one master refuses all keys.
    for (const { client } of cluster.nodes) {
      await client.config("SET", "cluster-require-full-coverage", "no");
    }
    const { ask, metric, readyz, circuitLines } = await serve(context, cluster.url);

    // Enough keys that each master has some.
    const keys = Array.from({ length: 24 }, (_, index) => `user:${index}`);
    const sources = async () => {
      const answers = await Promise.all(keys.map((key) => ask("login", key)));
      return new Set(answers.map(({ source }) => source));
    };

    await eventually(async () => assert.deepEqual(await sources(), new Set(["store"])));
    // On a busy machine, the first connection may have failed.
    const before = circuitLines().length;

    const [down] = cluster.nodes;
    await down!.stop();
    const node = `127.0.0.1:${down!.port}`;
    const { circuits } = await eventually(async () => {
      assert.deepEqual(await sources(), new Set(["store", "fail-closed"]));
      const answer = await readyz();
      const state = answer.circuits.find((circuit) => circuit.node === node)?.state;
      assert.ok(state !== undefined && state !== "closed", `${state}`);
      return answer;
    });
    assert.deepEqual(
      circuits.filter(({ state }) => state !== "closed").map((circuit) => circuit.node),
      [node],
    );
    assert.ok((await metric(`rate_limiter_store_circuit_state{node="${node}"}`))! > 0);
    const lines = circuitLines()
      .slice(before)
      .map(({ fields }) => fields as { node: string; state: string });
    assert.deepEqual(
      lines.map((line) => `${line.node} ${line.state}`),
      [`${node} open`],
    );
  });
});
