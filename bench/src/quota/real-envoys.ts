// Sends requests at random times to two real Envoys, each on a node of its own.

import { setTimeout as sleep } from "node:timers/promises";
import { startRedis } from "tidegate-test-support/redis-server";
import { startTidegate } from "tidegate-test-support/tidegate-process";
import { startQuotaEnvoy, sumOfMetric } from "../../../test/outside/proxies/quota-envoy.ts";

/** Requests for each one that the limit allows. */
export const DEMAND = 1.5;
const MESSAGES = "rate_limiter_quota_messages_total";

export interface Phases {
  readonly faultSecond: number;
  readonly endSecond: number;
}

export interface Result {
  /** Allowed ÷ limit, for each second. */
  readonly used: readonly number[];
  /** Per Envoy and second. */
  readonly messages: number;
}

/** Starts two nodes with Redis, and a quota of this many requests a second. */
export async function startQuotaNodes(rate: number) {
  const redis = await startRedis();
  const yaml = `
    store: ${redis.url}
    policies: { api: { limits: [{ algorithm: token-bucket, capacity: ${rate}, refill: ${rate}/s }] } }
    envoy: { quotas: [{ domain: edge, policy: api }] }`;
  return { redis, nodes: await Promise.all([startTidegate(yaml), startTidegate(yaml)]) };
}

/** Calls `send` at random times, with the seconds since the start. */
export async function sendAtRandom(
  perSecond: number,
  seconds: number,
  send: (second: number) => Promise<void>,
): Promise<void> {
  const startMs = performance.now();
  const requests: Promise<void>[] = [];
  for (let second = 0; second < seconds; second += -Math.log(1 - Math.random()) / perSecond) {
    const waitMs = startMs + 1_000 * second - performance.now();
    if (waitMs > 0) await sleep(waitMs);
    requests.push(send(second));
  }
  await Promise.all(requests);
}

export async function runRealEnvoys(
  rate: number,
  { faultSecond, endSecond }: Phases,
): Promise<Result> {
  const { redis, nodes } = await startQuotaNodes(rate);
  const [survivor, victim] = nodes;
  const busy = await startQuotaEnvoy([survivor.grpcPort, victim.grpcPort]);
  const quiet = await startQuotaEnvoy([victim.grpcPort, survivor.grpcPort]);
  const used = new Array<number>(endSecond).fill(0);
  const send = (from: number, to: number, busyPart: number) =>
    sendAtRandom(DEMAND * rate, to - from, async (second) => {
      const { ok } = await fetch((Math.random() < busyPart ? busy : quiet).url);
      if (ok) used[from + Math.floor(second)]! += 1 / rate;
    });
  try {
    await send(0, faultSecond, 0.9);
    const ofVictim = await sumOfMetric(victim, MESSAGES);
    if (ofVictim === 0) throw new Error("no Envoy has used the node that is to be killed");
    await Promise.all([busy.stop(), victim.stop(), send(faultSecond, endSecond, 0)]);
    return {
      used,
      messages: (ofVictim + (await sumOfMetric(survivor, MESSAGES))) / (faultSecond + endSecond),
    };
  } finally {
    await Promise.all([busy, quiet, survivor, victim, redis].map((one) => one.stop()));
  }
}
