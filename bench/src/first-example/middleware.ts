// One middleware that counts in memory, in a process of its own. It is called with the real objects of its framework,
// without a socket. Arguments: its name, that of its load, and whether it is behind a proxy.

import { IncomingMessage, ServerResponse } from "node:http";
import type { Socket } from "node:net";
import { setImmediate as nextTick } from "node:timers/promises";
import fastifyRateLimit from "@fastify/rate-limit";
import express, { type RequestHandler } from "express";
import { rateLimit } from "express-rate-limit";
import Fastify, { type FastifyInstance, type FastifyRequest } from "fastify";
import { limitRequests as limitExpress } from "tidegate/express";
import { limitRequests as limitFastify } from "tidegate/fastify";
import { answerMeasurements } from "../process/answer.ts";
import { chooseLimit } from "../process/trial.ts";
import { verifyLimiter } from "../verify.ts";
import { BATCH, LOADS, type LoadName } from "./loads.ts";
import { addressOf, BEHIND_PROXY, FRAMEWORKS } from "./settings.ts";

const [name, loadName, place] = process.argv.slice(2) as [string, LoadName, string];
const load = LOADS[loadName];
const isBehindProxy = place === BEHIND_PROXY;

const LIMIT = chooseLimit(load.limit);
const WINDOW_MS = load.windowMs;
const OPTIONS = { limit: LIMIT, window: `${WINDOW_MS}ms` } as const;
const PROXY_ADDRESS = "10.0.0.1";
/** By default, @fastify/rate-limit remembers 5,000 keys, which is fewer than a minute of real visitors has. */
const PEER_KEYS = 100_000;
/** A measurement that takes this long is waiting for a request that the middleware has answered itself. */
const TIMEOUT_MS = 60_000;

/** A request that is ready for the middleware. */
interface Prepared {
  readonly res: ServerResponse;
  /** Passes the request through the middleware. */
  run(): void;
  /** Sends the response, for which the headers become text. */
  answer(): void;
}
type Prepare = (req: IncomingMessage, res: ServerResponse) => Prepared;

let waiting = 0;
let batch = Promise.withResolvers<void>();

function passed(error?: unknown): void {
  waiting -= 1;
  if (error) batch.reject(error);
  else if (waiting === 0) batch.resolve();
}

function inExpress(middleware: RequestHandler, trustsProxy = false): Prepare {
  const app = express();
  if (trustsProxy) app.set("trust proxy", 1);
  return (req, res) => {
    const request = Object.setPrototypeOf(req, app.request);
    const response = Object.setPrototypeOf(res, app.response);
    request.res = response;
    return { res, run: () => middleware(request, response, passed), answer: () => res.end() };
  };
}

/** A first hook holds each request back, and a last one holds it again. Fastify runs the plugin's hook between them. */
async function inFastify(
  register: (app: FastifyInstance) => PromiseLike<unknown>,
  trustsProxy = false,
) {
  type HeldRequest = FastifyRequest & { held: Prepared };
  const app = Fastify({ trustProxy: trustsProxy && PROXY_ADDRESS }).decorateRequest("held", null);
  let prepared: Prepared;
  app.addHook("onRequest", (request, reply, run) => {
    prepared = { res: reply.raw, run, answer: run };
    (request as HeldRequest).held = prepared;
  });
  await register(app);

  const holdAgain = (request: FastifyRequest, _reply: unknown, done: () => void) => {
    (request as HeldRequest).held.answer = done;
    passed();
  };
  app.addHook("onRoute", (route) => {
    route.onRequest = [route.onRequest ?? [], holdAgain].flat();
  });
  await app.get("/", () => "").ready();

  return (req: IncomingMessage, res: ServerResponse) => {
    app.routing(req, res);
    return prepared;
  };
}

/** Tidegate recognises a proxy in a private network by itself. The peers need their framework's setting. */
const SUBJECTS: Record<string, () => Prepare | Promise<Prepare>> = {
  [FRAMEWORKS.Express.ours]: () => inExpress(limitExpress(OPTIONS)),
  [FRAMEWORKS.Express.other]: () =>
    inExpress(rateLimit({ limit: LIMIT, windowMs: WINDOW_MS }), isBehindProxy),
  [FRAMEWORKS.Fastify.ours]: () => inFastify((app) => app.register(limitFastify(OPTIONS))),
  [FRAMEWORKS.Fastify.other]() {
    const options = { max: LIMIT, timeWindow: WINDOW_MS, cache: PEER_KEYS };
    return inFastify((app) => app.register(fastifyRateLimit, options), isBehindProxy);
  },
};

const prepare = await SUBJECTS[name]!();
const nextVisitor = load.openVisitors();

function prepareRequest(visitor: number): Prepared {
  const address = addressOf(visitor);
  const host = "shop.example";
  const headers = isBehindProxy ? { host, "x-forwarded-for": address } : { host };
  const remoteAddress = isBehindProxy ? PROXY_ADDRESS : address;
  const req = new IncomingMessage({ remoteAddress } as Socket);
  Object.assign(req, { method: "GET", url: "/", headers });
  return prepare(req, new ServerResponse(req));
}

/** Node keeps the sent headers only as text, in a private field. */
function hasSentLimit({ res }: Prepared): boolean {
  return /ratelimit/i.test((res as ServerResponse & { _header: string })._header);
}

/** Returns true if the middleware passes a request on, and false if it answers with 429. */
async function check(visitor: number): Promise<boolean> {
  const waitingBefore = waiting;
  const { res, run } = prepareRequest(visitor);
  run();
  // All contenders count in memory, so they are done within a tick.
  await nextTick();

  if (res.writableEnded && res.statusCode === 429) return false;
  if (!res.writableEnded && waiting < waitingBefore) return true;
  throw new Error(`the middleware neither passed nor denied a request (status ${res.statusCode})`);
}

async function trial(): Promise<void> {
  await verifyLimiter(name, () => check(0));
  if (!(await check(1))) throw new Error(`${name} does not count each visitor separately`);
}

/** Runs batches of requests for `sliceMs`, and at least one. */
async function measure(sliceMs: number): Promise<{ us: number }> {
  using _timeout = setTimeout(
    () => batch.reject(new Error("the middleware did not pass a request on")),
    TIMEOUT_MS,
  );
  const endMs = performance.now() + sliceMs;
  let count = 0;
  let spentUs = 0;
  do {
    const requests = Array.from({ length: BATCH }, () => prepareRequest(nextVisitor()));
    waiting = BATCH;
    batch = Promise.withResolvers();

    const before = process.cpuUsage();
    for (const request of requests) request.run();
    await batch.promise;
    for (const request of requests) request.answer();
    const { user, system } = process.cpuUsage(before);

    spentUs += user + system;
    count += BATCH;
    if (!requests.every(hasSentLimit)) throw new Error("the middleware sent no headers");
    await nextTick();
  } while (performance.now() < endMs);
  return { us: spentUs / count };
}

answerMeasurements(({ sliceMs }) => measure(Number(sliceMs)), trial);
