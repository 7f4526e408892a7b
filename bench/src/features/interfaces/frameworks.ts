// An application with one route in each HTTP framework, behind Tidegate's middleware or behind the peer's.

import type { RequestListener, Server } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import type { RequestHandler } from "express";
import type { FastifyInstance } from "fastify";
import type { Context, MiddlewareHandler } from "hono";
import type { ContentfulStatusCode } from "hono/utils/http-status";
import type { Limiter } from "tidegate";
import { programOf } from "../../service/peers.ts";
import { FAILED } from "./http.ts";

/** Longer than a request waits for a permit, so that the burst of a trial runs out of them. */
const SLOW_HANDLER_MS = 200;
const WINDOW_MS = 3_600_000;
const BODY = "Hello";

/** The options of Tidegate's middleware that all frameworks share. */
export interface SharedOptions {
  readonly limiter: Limiter;
  readonly policy: string | string[];
  readonly plan?: () => string;
  readonly skip?: () => boolean;
}

/** The behaviour of an application. */
export interface Route {
  readonly status: number;
  /** Whether failed requests are given back. */
  readonly refunds: boolean;
  readonly isSlow: boolean;
}

export type WebHandler = (request: Request, server: object) => Response | Promise<Response>;
export type Application =
  | { readonly fetch: WebHandler }
  | { readonly listener: RequestListener; attach?(server: Server): unknown };

export interface Framework {
  readonly name: string;
  create(options: SharedOptions, route: Route): Promise<Application>;
  readonly peer?: {
    readonly name: string;
    readonly canRefund: boolean;
    create(limit: number, route: Route): Promise<Application>;
  };
}

export function handle<Result>({ isSlow }: Route, respond: () => Result): Result | Promise<Result> {
  return isSlow ? sleep(SLOW_HANDLER_MS).then(respond) : respond();
}

export function refunding<When>({ refunds }: Route, refundWhen: When): { refundWhen?: When } {
  return refunds ? { refundWhen } : {};
}

const hasFailed = (_request: unknown, { statusCode }: { statusCode: number }) =>
  statusCode === FAILED;
const hasFailedInWeb = (_request: unknown, { status }: { status: number }) => status === FAILED;

async function inExpress(middleware: RequestHandler, route: Route): Promise<Application> {
  const { default: express } = await import("express");
  const app = express().use(middleware);
  app.get("/", (_req, res) => handle(route, () => void res.status(route.status).end(BODY)));
  return { listener: app };
}

export const EXPRESS: Framework = {
  name: "Express",
  async create(options, route) {
    const { rateLimit } = await import("tidegate/express");
    return inExpress(rateLimit({ ...options, ...refunding(route, hasFailed) }), route);
  },
  peer: {
    name: "express-rate-limit",
    canRefund: true,
    async create(limit, route) {
      const { rateLimit } = await import("express-rate-limit");
      const options = { limit, windowMs: WINDOW_MS, skipFailedRequests: route.refunds };
      return inExpress(rateLimit(options), route);
    },
  },
};

async function inFastify(
  register: (app: FastifyInstance) => PromiseLike<unknown>,
  route: Route,
): Promise<Application> {
  const { default: Fastify } = await import("fastify");
  const app = Fastify();
  await register(app);
  await app
    .get("/", (_request, reply) => handle(route, () => void reply.code(route.status).send(BODY)))
    .ready();
  return { listener: (req, res) => app.routing(req, res) };
}

export const FASTIFY: Framework = {
  name: "Fastify",
  async create(options, route) {
    const { rateLimit } = await import("tidegate/fastify");
    const plugin = rateLimit({ ...options, ...refunding(route, hasFailed) });
    return inFastify((app) => app.register(plugin), route);
  },
  peer: {
    name: "@fastify/rate-limit",
    canRefund: false,
    async create(max, route) {
      const { default: plugin } = await import("@fastify/rate-limit");
      return inFastify((app) => app.register(plugin, { max, timeWindow: WINDOW_MS }), route);
    },
  },
};

export const KOA: Framework = {
  name: "Koa",
  async create(options, route) {
    const { default: Koa } = await import("koa");
    const { rateLimit } = await import("tidegate/koa");
    const refund = refunding(route, (ctx: { status: number }) => ctx.status === FAILED);
    const app = new Koa().use(rateLimit({ ...options, ...refund }));
    app.use((ctx) => handle(route, () => Object.assign(ctx, { status: route.status, body: BODY })));
    return { listener: app.callback() };
  },
};

/** @param serve turns Hono's handler into the application that the runtime calls. */
function hono(name: string, serve: (fetch: WebHandler) => Promise<Application>): Framework {
  async function inHono(middleware: MiddlewareHandler, route: Route): Promise<Application> {
    const { Hono } = await import("hono");
    const app = new Hono().use(middleware);
    app.get("/", (c) => handle(route, () => c.text(BODY, route.status as ContentfulStatusCode)));
    return serve(app.fetch);
  }

  return {
    name,
    async create(options, route) {
      const { rateLimit } = await import("tidegate/hono");
      return inHono(rateLimit({ ...options, ...refunding(route, hasFailedInWeb) }), route);
    },
    peer: {
      name: "hono-rate-limiter",
      canRefund: true,
      async create(limit, route) {
        const { rateLimiter } = await import(programOf("hono-rate-limiter"));
        const keyGenerator = ({ env }: Context) =>
          env.incoming?.socket.remoteAddress ?? env.remoteAddr.hostname;
        const options = { limit, windowMs: WINDOW_MS, skipFailedRequests: route.refunds };
        return inHono(rateLimiter({ ...options, keyGenerator }), route);
      },
    },
  };
}

export const HONO = hono("Hono on Node", async (fetch) => {
  const { getRequestListener } = await import("@hono/node-server");
  return { listener: getRequestListener(fetch) };
});

/** Hono as other runtimes call it, without Node's response. */
export const HONO_FETCH = hono("Hono's `app.fetch`", async (fetch) => ({ fetch }));

function respondWith(route: Route): WebHandler {
  return () => handle(route, () => new Response(BODY, { status: route.status }));
}

export const FETCH: Framework = {
  name: "`tidegate/fetch`",
  async create(options, route) {
    const { withRateLimit } = await import("tidegate/fetch");
    const refund = refunding(route, hasFailedInWeb);
    return { fetch: withRateLimit(respondWith(route), { ...options, ...refund }) };
  },
};

export const NEXT: Framework = {
  name: "`tidegate/next`",
  async create(options, route) {
    const { withRateLimit } = await import("tidegate/next");
    const refund = refunding(route, hasFailedInWeb);
    const ip = (_request: Request, server: object) =>
      (server as { remoteAddr: { hostname: string } }).remoteAddr.hostname;
    return { fetch: withRateLimit(respondWith(route), { ...options, ...refund, ip }) };
  },
};
