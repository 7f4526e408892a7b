// One middleware in a process of its own. It is called with the real objects of its framework, without a socket.

import { IncomingMessage, ServerResponse } from "node:http";
import type { Socket } from "node:net";
import fastifyRateLimit from "@fastify/rate-limit";
import express, { type RequestHandler } from "express";
import { rateLimit as expressRateLimit } from "express-rate-limit";
import Fastify from "fastify";
import { createLimiter, fixedWindow } from "tidegate";
import { rateLimit as forExpress } from "tidegate/express";
import { rateLimit as forFastify } from "tidegate/fastify";
import { answerMeasurements } from "../process/answer.ts";

const LIMIT = 1_000_000;
const WINDOW_MS = 60_000;
const BATCH = 200;
const SOCKETS = Array.from(
  { length: 1_000 },
  (_, index) => ({ remoteAddress: `10.0.${index >> 8}.${index & 255}` }) as Socket,
);

/** A request that is ready for the middleware. */
interface Prepared {
  run(): void;
  hasHeaders(): boolean;
}
type Prepare = (req: IncomingMessage, res: ServerResponse) => Prepared;

const limiter = createLimiter({
  policies: { api: { limits: [fixedWindow({ limit: LIMIT, window: `${WINDOW_MS}ms` })] } },
});
let waiting = 0;
let batch = Promise.withResolvers<void>();

function passed(error?: unknown): void {
  waiting -= 1;
  if (error) batch.reject(error);
  else if (waiting === 0) batch.resolve();
}

const hasHeaders = (headers: object) =>
  Object.keys(headers).some((name) => name.includes("ratelimit"));

function inExpress(middleware: RequestHandler): Prepare {
  const app = express();
  return (req, res) => {
    const request = Object.setPrototypeOf(req, app.request);
    const response = Object.setPrototypeOf(res, app.response);
    return {
      run: () => middleware(request, response, passed),
      hasHeaders: () => hasHeaders(res.getHeaders()),
    };
  };
}

/** A first hook holds each request back, and a last one stops it. Fastify runs the plugin's hook between them. */
async function inFastify(isOurs: boolean): Promise<Prepare> {
  const app = Fastify();
  let prepared: Prepared;
  app.addHook("onRequest", (_request, reply, done) => {
    prepared = { run: done, hasHeaders: () => hasHeaders(reply.getHeaders()) };
  });
  if (isOurs) await app.register(forFastify({ limiter, policy: "api" }));
  else await app.register(fastifyRateLimit, { max: LIMIT, timeWindow: WINDOW_MS });
  app.addHook("onRoute", (route) => {
    route.onRequest = [route.onRequest ?? [], () => passed()].flat();
  });
  await app.get("/", () => "").ready();
  return (req, res) => {
    app.routing(req, res);
    return prepared;
  };
}

const SUBJECTS: Record<string, () => Prepare | Promise<Prepare>> = {
  "tidegate/express": () => inExpress(forExpress({ limiter, policy: "api" })),
  "express-rate-limit": () => inExpress(expressRateLimit({ limit: LIMIT, windowMs: WINDOW_MS })),
  "tidegate/fastify": () => inFastify(true),
  "@fastify/rate-limit": () => inFastify(false),
};
const prepare = await SUBJECTS[process.argv[2]!]!();

async function measure(sliceMs: number): Promise<{ us: number }> {
  let count = 0;
  let spentMs = 0;
  while (spentMs < sliceMs) {
    const requests = Array.from({ length: BATCH }, (_, index) => {
      const req = new IncomingMessage(SOCKETS[(count + index) % SOCKETS.length]!);
      Object.assign(req, { method: "GET", url: "/", headers: { host: "shop.example" } });
      return prepare(req, new ServerResponse(req));
    });
    waiting = BATCH;
    batch = Promise.withResolvers();
    const startMs = performance.now();
    for (const request of requests) request.run();
    await batch.promise;
    spentMs += performance.now() - startMs;
    count += BATCH;
    if (!requests[0]!.hasHeaders()) throw new Error("the middleware set no headers");
  }
  return { us: (1_000 * spentMs) / count };
}

answerMeasurements(({ sliceMs }) => measure(Number(sliceMs)));
