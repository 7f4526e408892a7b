// One process that calls APIs as fast as its limiters allow, until it is stopped. Arguments: Redis' URL, and the
// directory with Octokit and Bottleneck.

import { createRequire } from "node:module";
import { join } from "node:path";
import OpenAI from "openai";
import { concurrency, createLimiter, leakyBucket } from "tidegate";
import { limitFetch } from "tidegate/fetch";
import { redisStore } from "tidegate/redis";
import { patiently } from "tidegate-test-support/patient";
import { answerMeasurements } from "../process/answer.ts";

export type Client = keyof typeof CLIENTS;
export type CallOrders = Readonly<{ client: Client; url: string; perSecond: number }>;

const AT_ONCE = 5;
const CALLERS = 3;
const redisUrl = process.argv[2]!;
const require = createRequire(join(process.argv[3]!, "package.json"));
const { Octokit } = require("@octokit/core");
const Bottleneck = require("bottleneck");
const permits = concurrency({ limit: AT_ONCE, ttl: "30s" });
const limiter = createLimiter({
  store: redisStore({ url: redisUrl }),
  policies: { api: { limits: [permits] } },
});
await limiter.ping();

function limited({ url, perSecond }: CallOrders) {
  const limits = [leakyBucket({ rate: `${perSecond}/s`, queue: 100 }), permits];
  limiter.setPolicy("api", patiently({ limits }));
  return { limiter, policy: "api", key: url } as const;
}

/** Each returns a function that makes one call. */
const CLIENTS = {
  limitFetch(orders: CallOrders) {
    const send = limitFetch(limited(orders));
    return async () => (await send(orders.url)).text();
  },
  "limitFetch in Octokit"(orders: CallOrders) {
    const octokit = new Octokit({
      baseUrl: orders.url,
      request: { fetch: limitFetch(limited(orders)) },
    });
    return () => octokit.request("GET /user");
  },
  "limitFetch in OpenAI's client"(orders: CallOrders) {
    const openai = new OpenAI({
      baseURL: orders.url,
      apiKey: "none",
      fetch: limitFetch(limited(orders)),
    });
    return () => openai.chat.completions.create({ model: "any", messages: [] });
  },
  "schedule and block"(orders: CallOrders) {
    const { limiter, ...request } = limited(orders);
    return async () => {
      const turn = await limiter.schedule(request, () => fetch(orders.url), { maxWait: "5m" });
      if (!turn.allowed) throw new Error("no turn within five minutes");
      if (turn.value.status === 429)
        await limiter.block(request, turn.value.headers.get("retry-after") ?? "1s");
      await turn.value.text();
    };
  },
  Bottleneck({ url, perSecond }: CallOrders) {
    const bottleneck = new Bottleneck({
      id: url,
      minTime: 1_000 / perSecond,
      maxConcurrent: AT_ONCE,
      datastore: "ioredis",
      clientOptions: redisUrl,
      // A process must not count as gone on a busy machine.
      clientTimeout: 600_000,
    });
    // It was dropped all the same under load. See findings/bottleneck-does-not-rejoin-after-a-pause.sh.
    const run = bottleneck._store.runScript.bind(bottleneck._store);
    bottleneck._store.runScript = (...script: unknown[]) =>
      run(...script).catch(async (error: Error) => {
        if (!error.message.endsWith("UNKNOWN_CLIENT")) throw error;
        await run("register_client", [bottleneck.queued()]);
        return run(...script);
      });
    bottleneck.on("failed", (error: { retryAfterMs?: number }) => error.retryAfterMs);
    return bottleneck.wrap(async () => {
      const response = await fetch(url);
      await response.text();
      const retryAfterMs = 1_000 * Number(response.headers.get("retry-after"));
      if (response.status === 429) throw Object.assign(new Error("denied"), { retryAfterMs });
    });
  },
};

async function keepCalling(call: () => Promise<unknown>): Promise<never> {
  for (;;) {
    // An SDK throws its last 429, which the API has counted. Any other error fails the run.
    await call().catch((error) => error.status === 429 || Promise.reject(error));
  }
}

// Never answers: the APIs count. The parent waits for an answer only to notice a failure.
answerMeasurements(({ orders }) => {
  const calls = (orders as CallOrders[]).map((order) => CLIENTS[order.client](order));
  return Promise.race(
    calls.flatMap((call) => Array.from({ length: CALLERS }, () => keepCalling(call))),
  );
});
