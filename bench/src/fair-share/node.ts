// A node of the benchmark. It sends a part of the requests of each tenant. Arguments: its index, and the URL of Redis.

import { setTimeout } from "node:timers/promises";
import { createLimiter } from "tidegate";
import { redisStore } from "tidegate/redis";
import { patient } from "tidegate-test-support/patient";
import { answerMeasurements } from "../process/answer.ts";
import { NODES, POLICIES, type Tenant } from "./tenants.ts";

export type Orders = {
  readonly policy: keyof typeof POLICIES;
  readonly tenants: readonly Tenant[];
  /** Answers from `fromMs` to `untilMs` are measured. All three are times since the epoch. */
  readonly startMs: number;
  readonly fromMs: number;
  readonly untilMs: number;
};

const node = Number(process.argv[2]);
const store = redisStore({ url: process.argv[3]! });
const limiter = createLimiter({
  store,
  policies: patient(POLICIES),
  telemetry: { onWarning() {} },
});
await limiter.ping();

/**
 * Returns, by key, the allowed and denied requests of the measurement; as "all" every allowed request; and the answers
 * by source.
 */
async function run({ policy, tenants, startMs, fromMs, untilMs }: Orders) {
  const counts: Record<string, number> = {};
  const add = (name: string) => {
    counts[name] = (counts[name] ?? 0) + 1;
  };
  const ask = async ({ key, isNew }: Tenant, number: number) => {
    const own = isNew ? `${key}-${node}-${number}` : key;
    const { allowed, source } = await limiter.check({
      policy,
      key: policy === "fair" ? own : "all",
    });
    if (allowed) add("all");
    if (Date.now() >= fromMs && Date.now() < untilMs) add(allowed ? key : `${key} denied`);
    add(`from ${source}`);
  };
  // Each request has a random time within its interval. Even times would keep in step with the refill.
  const timeOf = ({ asks }: Tenant, number: number) =>
    startMs + (1_000 * NODES * (number + Math.random())) / asks;
  const coming = tenants.map((tenant) => ({ tenant, number: 0, atMs: timeOf(tenant, 0) }));
  const inFlight = new Set<Promise<unknown>>();
  while (Date.now() < untilMs) {
    const due = [];
    for (const next of coming) {
      for (; next.atMs <= Date.now(); next.atMs = timeOf(next.tenant, next.number)) {
        due.push({ ...next });
        next.number += 1;
      }
    }
    due.sort((a, b) => a.atMs - b.atMs);
    const all = Promise.all(due.map(({ tenant, number }) => ask(tenant, number)));
    inFlight.add(all);
    void all.then(() => inFlight.delete(all));
    await setTimeout(1);
  }
  await Promise.all(inFlight);
  return counts;
}

answerMeasurements((orders) => run(orders as Orders));
