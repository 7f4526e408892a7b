// The admin port: the probes, /metrics, the dashboard and the admin API.

import type { IncomingMessage } from "node:http";
import { promisify } from "node:util";
import { gzip } from "node:zlib";
import { withoutOverlap } from "tidegate-control/base";
import { readVersion } from "../../base/version.ts";
import { NO_STORE, sendBody } from "../../net/http/answer.ts";
import {
  createRouter,
  get,
  type HttpHandler,
  type HttpRoutes,
  pathOf,
} from "../../net/http/router.ts";
import { createWebServer } from "../../net/http/web-server.ts";
import type { PortSettings } from "../../net/listen-error.ts";
import { listen } from "../../net/tcp-server.ts";
import { METRICS_TYPE, type Metric } from "../../telemetry/exposition.ts";
import type { FrontendContext, OpenFrontend } from "../frontend.ts";
import { createProbes } from "../probes.ts";

interface Content {
  readonly status: number;
  readonly type: string;
  readonly body: string;
  readonly headers?: Readonly<Record<string, string>>;
}

const compress = promisify(gzip);
/** Each content is compressed once, however many requests share it: a gzip stream takes 250 KiB. */
const compressedBodies = new WeakMap<Content, Promise<Buffer>>();
/** Smaller bodies fit into one packet anyway. */
const MIN_COMPRESSED_LENGTH = 1_024;
/** Matches gzip in an Accept-Encoding header, unless it is refused by "q=0". */
const ACCEPTS_GZIP = /\bgzip\b(?!\s*;\s*q=0(\.0*)?(?![.\d]))/i;
const PRELOAD_API_MS = 1_000;

/** @throws ListenError if the port is not available. */
export async function startAdminServer(
  context: FrontendContext,
  port: PortSettings,
): Promise<OpenFrontend> {
  const api = createLazyApi(context);
  const dashboard = serveContent(context, async (request) => {
    // Loaded on demand, so that the service starts sooner.
    const { readDashboardFile } = await import("./dashboard-files.ts");
    return readDashboardFile(pathOf(request));
  });

  const routes: HttpRoutes = {
    ...createProbes(context),
    "/metrics": serveContent(context, createMetricsPage(context)),
    "/": dashboard,
    "/dashboard/*": dashboard,
    "/admin/*": api.handle,
  };
  const hint = "this port serves /metrics, /healthz, /readyz, /admin/v1, and the dashboard at /";
  const server = createWebServer(context, createRouter(routes, hint, context));

  return {
    address: await listen(server, port),
    drain(graceMs) {
      api.cancelPreload();
      // Probes and scrapes are answered until the end.
      if (graceMs > 0) return undefined;
      return new Promise((resolve) => {
        server.close(() => resolve());
        server.closeAllConnections();
      });
    },
  };
}

/**
 * The admin API is imported a second after the start, so that the service starts sooner. It does not wait for its first
 * request, because importing and answering together would delay checks.
 */
function createLazyApi(context: FrontendContext): { handle: HttpHandler; cancelPreload(): void } {
  const cancelPreload = context.timers.every(PRELOAD_API_MS, () =>
    load().catch(context.unexpected),
  );

  let loading: Promise<HttpHandler> | undefined;
  function load(): Promise<HttpHandler> {
    cancelPreload();
    loading ??= import("./admin-api.ts").then(({ createAdminApi }) => createAdminApi(context));
    return loading;
  }

  return {
    cancelPreload,
    async handle(request, response) {
      const handler = await load();
      return handler(request, response);
    },
  };
}

/** Returns a GET handler that sends the content from `read`, compressed if the client accepts that. */
function serveContent(
  { readiness }: FrontendContext,
  read: (request: IncomingMessage) => Promise<Content>,
): HttpHandler {
  return get(async (request, response) => {
    request.resume();
    const content = await read(request);
    const { status, type, body } = content;
    const headers = {
      ...content.headers,
      ...NO_STORE,
      "Content-Type": type,
      Vary: "Accept-Encoding",
    };

    const acceptsGzip = ACCEPTS_GZIP.test(String(request.headers["accept-encoding"]));
    if (acceptsGzip && body.length >= MIN_COMPRESSED_LENGTH) {
      const compressed = await compressOnce(content);
      sendBody(response, readiness, status, compressed, { ...headers, "Content-Encoding": "gzip" });
    } else {
      sendBody(response, readiness, status, body, headers);
    }
  });
}

function compressOnce(content: Content): Promise<Buffer> {
  const compressed = compressedBodies.get(content) ?? compress(content.body);
  compressedBodies.set(content, compressed);
  return compressed;
}

/** Adds the metrics of the process to the registry, and returns a function that renders all metrics. */
function createMetricsPage({ metrics, timers }: FrontendContext) {
  let readProcess: (() => Promise<Metric[]>) | undefined;
  metrics.add(async function* () {
    // Loaded by the first scrape, so that the service starts sooner.
    const { watchProcess } = await import("../../telemetry/process-metrics.ts");
    readProcess ??= watchProcess(readVersion());
    yield* await readProcess();
  });

  // Concurrent requests share one response body, so many of them cost no more.
  return withoutOverlap(async () => {
    return { status: 200, type: METRICS_TYPE, body: await metrics.write(timers) };
  });
}
