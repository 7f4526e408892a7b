// One middleware in a process of its own. It is called with the real objects of its framework, without a socket.

import { IncomingMessage, ServerResponse } from "node:http";
import type { Socket } from "node:net";
import { setImmediate as nextTick } from "node:timers/promises";
import fastifyRateLimit from "@fastify/rate-limit";
import express, { type RequestHandler } from "express";
import { rateLimit as expressRateLimit } from "express-rate-limit";
import Fastify from "fastify";
import { createLimiter, fixedWindow } from "tidegate";
import { rateLimit as forExpress } from "tidegate/express";
import { rateLimit as forFastify } from "tidegate/fastify";
import { answerMeasurements } from "../process/answer.ts";
import { chooseLimit } from "../process/trial.ts";
import { verifyLimiter } from "../verify.ts";

const LIMIT = chooseLimit(1_000_000);
const WINDOW_MS = 60_000;
const BATCH = 200;
/** A measurement that takes this long is waiting for a request that the middleware has answered itself. */
const TIMEOUT_MS = 60_000;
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
    request.res = response;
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

function createRequest(socket: Socket): IncomingMessage {
  const req = new IncomingMessage(socket);
  return Object.assign(req, { method: "GET", url: "/", headers: { host: "shop.example" } });
}

/** Returns true if the middleware passes a request on, and false if it answers with 429. */
async function check(): Promise<boolean> {
  const req = createRequest(SOCKETS[0]!);
  const res = new ServerResponse(req);
  const waitingBefore = waiting;
  prepare(req, res).run();
  // All contenders count in memory, so they are done within a tick.
  await nextTick();

  if (res.writableEnded && res.statusCode === 429) return false;
  if (!res.writableEnded && waiting < waitingBefore) return true;
  throw new Error(`the middleware neither passed nor denied a request (status ${res.statusCode})`);
}

async function measure(sliceMs: number): Promise<{ us: number }> {
  const timer = setTimeout(
    () => batch.reject(new Error("the middleware did not pass a request on")),
    TIMEOUT_MS,
  );
  let count = 0;
  let spentMs = 0;
  while (spentMs < sliceMs) {
    const requests = Array.from({ length: BATCH }, (_, index) => {
      const req = createRequest(SOCKETS[(count + index) % SOCKETS.length]!);
      return prepare(req, new ServerResponse(req));
    });
    waiting = BATCH;
    batch = Promise.withResolvers();
    const startMs = performance.now();
    for (const request of requests) request.run();
    await batch.promise;
    spentMs += performance.now() - startMs;
    count += BATCH;
    if (!requests.every((request) => request.hasHeaders()))
      throw new Error("the middleware set no headers");
  }
  clearTimeout(timer);
  return { us: (1_000 * spentMs) / count };
}

answerMeasurements(
  ({ sliceMs }) => measure(Number(sliceMs)),
  () => verifyLimiter(process.argv[2]!, check),
);
