// An Express application on Redis, which joins the dashboard when it is asked to.

import { once } from "node:events";
import type { AddressInfo } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import express from "express";
import { Redis } from "ioredis";
import { createLimiter } from "tidegate";
import { rateLimit } from "tidegate/express";
import { redisStore } from "tidegate/redis";
import { joinDashboard } from "tidegate-dashboard-agent";
import { answerMeasurements } from "../process/answer.ts";

const [url = "", policies = "", connection] = process.argv.slice(2);
const store = redisStore(connection === "client" ? { client: new Redis(url) } : { url });
const limiter = createLimiter<string>({ store, policies: JSON.parse(policies) });
const server = express()
  .use(rateLimit({ limiter, policy: "api", key: (request) => request.url }))
  .use((_request, response) => response.end())
  .listen(0, "127.0.0.1");
await once(server, "listening");

function heapBytes(): number {
  gc!();
  return process.memoryUsage().heapUsed;
}

answerMeasurements(async ({ step, key }) => {
  const startMs = performance.now();
  if (step === "join") await joinDashboard(limiter);
  if (step === "block")
    while (limiter.describe("api", String(key)).limits.length > 0) await sleep(2);
  const { port } = server.address() as AddressInfo;
  return { port, ms: performance.now() - startMs, bytes: step === "heap" ? heapBytes() : 0 };
});
