// A whole server behind a proxy, whose middleware counts in Redis, in a process of its own. Arguments: the name of the
// middleware, the URL of Redis, and Tidegate's coordination. A measurement returns the process id, the port, and
// whether the middleware must ask Redis for each request.

import { once } from "node:events";
import type { Server } from "node:http";
import type { AddressInfo } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import fastifyRateLimit from "@fastify/rate-limit";
import express, { type RequestHandler } from "express";
import { rateLimit } from "express-rate-limit";
import Fastify, { type FastifyInstance } from "fastify";
import { Redis } from "ioredis";
import { limitRequests as limitExpress } from "tidegate/express";
import { limitRequests as limitFastify } from "tidegate/fastify";
import { redisStore } from "tidegate/redis";
import { answerMeasurements } from "../process/answer.ts";
import { chooseLimit } from "../process/trial.ts";
import { programOf } from "../service/peers.ts";
import { verifyLimiter } from "../verify.ts";
import { AMPLE, addressOf, EVERYDAY_LIMIT, FRAMEWORKS, WINDOW_MS } from "./settings.ts";

const [name, url, coordination] = process.argv.slice(2) as [string, string, "central" | "hybrid"];
const isHybrid = coordination === "hybrid";
// The credit of `hybrid` depends on the limit, so it gets an everyday one, in its trial too.
const LIMIT = isHybrid ? EVERYDAY_LIMIT : chooseLimit(AMPLE);
const windowMs = isHybrid ? 60_000 : WINDOW_MS;
const FIRST_CREDIT_MS = 2_500;

// If Redis is late, Tidegate counts in memory and warns. The benchmark must not time that.
let warning: Error | undefined;
process.on("warning", (emitted) => {
  warning ??= emitted;
});

function ourOptions() {
  const store = redisStore({ url });
  const window = `${windowMs}ms` as const;
  return { limit: LIMIT, window, store, name: "shop", coordination, timeout: "1s" } as const;
}

async function serveExpress(middleware: RequestHandler): Promise<Server> {
  const server = express()
    .set("trust proxy", 1)
    .use(middleware)
    .get("/", (_request, response) => void response.send("ok"))
    .listen(0, "127.0.0.1");
  await once(server, "listening");
  return server;
}

async function serveFastify(register: (app: FastifyInstance) => PromiseLike<unknown>) {
  const app = Fastify({ trustProxy: "127.0.0.1" });
  await register(app);
  await app.get("/", async () => "ok").listen({ port: 0, host: "127.0.0.1" });
  return app.server;
}

const SERVERS: Record<string, () => Promise<Server>> = {
  [FRAMEWORKS.Express.ours]: () => serveExpress(limitExpress(ourOptions())),
  async [FRAMEWORKS.Express.other]() {
    const { RedisStore } = await import(programOf("rate-limit-redis"));
    const client = new Redis(url);
    const sendCommand = (command: string, ...args: string[]) => client.call(command, ...args);
    const store = new RedisStore({ sendCommand });
    return serveExpress(rateLimit({ limit: LIMIT, windowMs, store }));
  },
  [FRAMEWORKS.Fastify.ours]: () => serveFastify((app) => app.register(limitFastify(ourOptions()))),
  [FRAMEWORKS.Fastify.other]() {
    const options = { max: LIMIT, timeWindow: windowMs, redis: new Redis(url) };
    return serveFastify((app) => app.register(fastifyRateLimit, options));
  },
};

const server = await SERVERS[name]!();
// Most connections are idle while the load has only a few.
server.keepAliveTimeout = 0;
const { port } = server.address() as AddressInfo;

async function check(visitor: number): Promise<boolean> {
  const headers = { "x-forwarded-for": addressOf(visitor) };
  const response = await fetch(`http://127.0.0.1:${port}/`, { headers });
  const text = await response.text();
  if (response.ok || response.status === 429) return response.ok;
  throw new Error(`${name} answered ${response.status}: ${text}`);
}

const asksEachTime = !(isHybrid && name.startsWith("tidegate"));

async function trial(): Promise<void> {
  // The trial must include the requests that `hybrid` allows on credit, which a node does not give at first.
  if (!asksEachTime) {
    await check(2);
    await sleep(FIRST_CREDIT_MS);
  }

  await verifyLimiter(name, () => check(0));
  if (!(await check(1))) throw new Error(`${name} counts the proxy, and not its visitors`);
}

answerMeasurements(async () => {
  if (warning !== undefined) throw warning;
  return { pid: process.pid, port, asksEachTime: Number(asksEachTime) };
}, trial);
