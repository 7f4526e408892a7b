// Whether limits hold in a PostgreSQL under load: a key that many nodes want at once, and a pool that the application
// keeps full.

import { setTimeout as sleep } from "node:timers/promises";
import {
  createLimiter,
  type Decision,
  type Limiter,
  type PolicyOptions,
  slidingLog,
  tokenBucket,
} from "tidegate";
import { postgresStore } from "tidegate/postgres";
import { startFaultProxy } from "tidegate-test-support/fault-proxy";
import {
  createPool,
  type PostgresServer,
  startPgBouncer,
  startPostgres,
} from "tidegate-test-support/postgres-server";
import type { Benchmark } from "../benchmark.ts";
import type { Measurement } from "../report/section.ts";
import { sharedQuota } from "./shared-quota.ts";

const NODES = 30;
const TWENTY = { limits: [slidingLog({ limit: 20, window: "1m" })] };

export const databaseLoadBenchmark: Benchmark = {
  name: "database-load",
  page: "databases.md",
  async *run() {
    const server = await startPostgres();
    const bouncer = await startPgBouncer(server);
    try {
      yield {
        title: "PostgreSQL, one busy key",
        how:
          `${NODES} limiters, with a round trip of 20 ms to the database. For 15 s, one key gets 60 checks a ` +
          "second. Its bucket of 100 refills at 10/s, so about 250 should be allowed.",
        valuesTitle: "allowed",
        measurements: [...(await busyKey(server, "central")), ...(await busyKey(server, "hybrid"))],
      };
      yield {
        title: "PostgreSQL, a full pool",
        how: "40 requests a second under a limit of 20 a minute. Each allowed request runs a query of 1 s.",
        valuesTitle: "allowed",
        measurements: [
          rowOf("the application's pool of 10", await fullPool(server.url, "direct")),
          rowOf("PgBouncer's pool of 3, for both", await fullPool(bouncer.url, "pooled")),
          rowOf("checks inside transactions, pool of 1", await insideTransactions(server.url)),
        ],
      };
    } finally {
      await bouncer.stop();
      await server.stop();
    }
    yield await sharedQuota();
  },
};

async function open(url: string, api: PolicyOptions) {
  const store = postgresStore({ url });
  const limiter = createLimiter({ store, policies: { api }, telemetry: { onWarning() {} } });
  await limiter.ping();
  return limiter;
}

async function busyKey(
  server: PostgresServer,
  coordination: "central" | "hybrid",
): Promise<Measurement[]> {
  const proxy = await startFaultProxy({ target: server.port });
  const url = server.url.replace(`${server.port}`, `${proxy.port}`);
  const api = { limits: [tokenBucket({ capacity: 100, refill: "10/s" })], coordination };
  const nodes: Limiter[] = [];
  while (nodes.length < NODES) nodes.push(await open(url, api));
  await proxy.turn({ kind: "delay", ms: 10 });
  const check = (index: number, key: string) =>
    nodes[index % NODES]!.check({ policy: "api", key: coordination + key });
  const [busy, others] = await Promise.all([
    atRate(60, 15, (index) => check(index, "busy")),
    atRate(14, 15, (index) => check(7 * index, `${index}`)),
  ]);
  await Promise.all(nodes.map((limiter) => limiter.close()));
  await proxy.stop();
  return [
    rowOf(`${coordination}, the busy key`, busy),
    rowOf(`${coordination}, other keys`, others),
  ];
}

async function fullPool(url: string, key: string): Promise<Decision[]> {
  const pool = createPool(url);
  const limiter = await open(url, TWENTY);
  const decisions = await atRate(40, 10, async () => {
    const decision = await limiter.check({ policy: "api", key });
    if (decision.allowed) pool.query("SELECT pg_sleep(1)").catch(() => undefined);
    return decision;
  });
  await limiter.close();
  await pool.end();
  return decisions;
}

async function insideTransactions(url: string): Promise<Decision[]> {
  const pool = createPool(url, { max: 1 });
  const limiter = await open(url, TWENTY);
  const decisions = await atRate(40, 1, async () => {
    const client = await pool.connect();
    await client.query("BEGIN");
    const decision = await limiter.check({ policy: "api", key: "inside" });
    await client.query("COMMIT");
    client.release();
    return decision;
  });
  await limiter.close();
  await pool.end();
  return decisions;
}

function atRate(
  perSecond: number,
  seconds: number,
  send: (index: number) => Promise<Decision>,
): Promise<Decision[]> {
  const later = (_: unknown, index: number) => sleep((1_000 * index) / perSecond, index).then(send);
  return Promise.all(Array.from({ length: perSecond * seconds }, later));
}

function rowOf(contender: string, decisions: readonly Decision[]): Measurement {
  const columns = ["overload", "fallback", "fail-open"].map((title) => {
    const value = decisions.filter(({ source }) => source === title).length;
    return { title, unit: "units" as const, value };
  });
  return {
    contender,
    unit: "units",
    values: [decisions.filter(({ allowed }) => allowed).length],
    columns: [{ title: "checks", unit: "units", value: decisions.length }, ...columns],
  };
}
