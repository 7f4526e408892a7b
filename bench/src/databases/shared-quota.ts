// Many nodes check the key of one organisation, which stays far below its quota. No check should be denied.

import { setTimeout as sleep } from "node:timers/promises";
import { RateLimiterPostgres } from "rate-limiter-flexible";
import { calendarWindow, createLimiter } from "tidegate";
import { postgresStore } from "tidegate/postgres";
import { startFaultProxy } from "tidegate-test-support/fault-proxy";
import { createPool, startPostgres } from "tidegate-test-support/postgres-server";
import type { Measurement } from "../report/section.ts";

const NODES = 16;
const PER_SECOND = 160;
const SECONDS = 8;
const QUOTA = 10_000_000;

interface Contender {
  isAllowed(): Promise<boolean>;
  counted(): Promise<number>;
  close(): Promise<void>;
}

const CONTENDERS: Record<string, (url: string) => Promise<Contender>> = {
  central: (url) => openTidegate(url, "central", QUOTA),
  hybrid: (url) => openTidegate(url, "hybrid", QUOTA),
  "rate-limiter-flexible": openFlexible,
  "central, a quota of 5,000": (url) => openTidegate(url, "central", 5_000),
};

export async function sharedQuota() {
  const server = await startPostgres([
    "commit_delay=2000",
    "commit_siblings=0",
    "max_connections=200",
  ]);
  const proxy = await startFaultProxy({ target: server.port });
  const url = server.url.replace(`${server.port}`, `${proxy.port}`);
  const measurements: Measurement[] = [];
  try {
    await proxy.turn({ kind: "delay", ms: 1 });
    for (const [name, open] of Object.entries(CONTENDERS))
      measurements.push(await measure(name, () => open(url)));
  } finally {
    await proxy.stop();
    await server.stop();
  }
  const how =
    `${NODES} limiters make ${PER_SECOND} checks a second on one key, whose quota is 10 million a month. ` +
    "Each round trip and each commit is delayed by 2 ms.";
  return {
    title: "PostgreSQL, a busy key within its limit",
    how,
    valuesTitle: "denied",
    measurements,
  };
}

async function measure(contender: string, open: () => Promise<Contender>): Promise<Measurement> {
  const nodes: Contender[] = [];
  while (nodes.length < NODES) nodes.push(await open());
  const answers = await Promise.all(
    Array.from({ length: PER_SECOND * SECONDS }, async (_, index) => {
      await sleep((1_000 * index) / PER_SECOND);
      return nodes[index % NODES]!.isAllowed();
    }),
  );
  await Promise.all(nodes.map((node) => node.close()));
  const reader = await open();
  const counted = await reader.counted().finally(reader.close);
  const allowed = answers.filter(Boolean).length;
  return {
    contender,
    unit: "units",
    values: [answers.length - allowed],
    columns: Object.entries({ allowed, counted }).map(([title, value]) => ({
      title,
      unit: "units",
      value,
    })),
  };
}

async function openTidegate(
  url: string,
  coordination: "central" | "hybrid",
  limit: number,
): Promise<Contender> {
  const limiter = createLimiter({
    store: postgresStore({ url }),
    policies: { org: { limits: [calendarWindow({ limit, per: "month" })], coordination } },
    telemetry: { onWarning() {} },
  });
  await limiter.ping();
  const request = { policy: "org", key: `${coordination}-${limit}` } as const;
  return {
    isAllowed: async () => (await limiter.check(request)).allowed,
    counted: async () => limit - (await limiter.peek(request)).remaining,
    close: () => limiter.close(),
  };
}

async function openFlexible(url: string): Promise<Contender> {
  const storeClient = createPool(url);
  const { promise, resolve, reject } = Promise.withResolvers<void>();
  const limiter = new RateLimiterPostgres(
    { storeClient, points: QUOTA, duration: 30 * 86_400 },
    (error) => (error ? reject(error) : resolve()),
  );
  await promise;
  return {
    isAllowed: () => limiter.consume("org").then(Boolean, () => false),
    counted: async () => (await limiter.get("org"))!.consumedPoints,
    close: () => storeClient.end(),
  };
}
