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
const COMPRESSED = new WeakMap<Content, Promise<Buffer>>();
/** Smaller bodies fit into one packet anyway. */
const MIN_COMPRESSED = 1_024;
const LOAD_API_MS = 1_000;

/** @throws ListenError if the port is not available. */
export async function startAdminServer(
  context: FrontendContext,
  port: PortSettings,
): Promise<OpenFrontend> {
  // The API and the dashboard are loaded later, so that the service starts sooner. The API does not wait for its first
  // request, because the two together would delay checks.
  let api: Promise<HttpHandler> | undefined;
  const loadApi = () => {
    stopLoading();
    api ??= import("./admin-api.ts").then(({ createAdminApi }) => createAdminApi(context));
    return api;
  };
  const stopLoading = context.timers.every(LOAD_API_MS, () => loadApi().catch(context.unexpected));
  const dashboard = page(context, async (request) => {
    return (await import("./dashboard-files.ts")).readDashboardFile(pathOf(request));
  });
  const routes: HttpRoutes = {
    ...createProbes(context),
    "/metrics": page(context, createMetricsPage(context)),
    "/": dashboard,
    "/dashboard/*": dashboard,
    "/admin/*": async (request, response) => (await loadApi())(request, response),
  };
  const hint = "this port serves /metrics, /healthz, /readyz, /admin/v1, and the dashboard at /";
  const server = createWebServer(context, createRouter(routes, hint, context));
  return {
    address: await listen(server, port),
    drain(graceMs) {
      stopLoading();
      // Probes and scrapes are answered until the end.
      if (graceMs > 0) return undefined;
      return new Promise((resolve) => {
        server.close(() => resolve());
        server.closeAllConnections();
      });
    },
  };
}

/** Sends a content, compressed if the client accepts that. */
function page(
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
    const accepted = String(request.headers["accept-encoding"]);
    if (body.length < MIN_COMPRESSED || !/\bgzip\b(?!\s*;\s*q=0(\.0*)?(?![.\d]))/i.test(accepted))
      return sendBody(response, readiness, status, body, headers);
    if (!COMPRESSED.has(content)) COMPRESSED.set(content, compress(body));
    const compressed = await COMPRESSED.get(content)!;
    sendBody(response, readiness, status, compressed, { ...headers, "Content-Encoding": "gzip" });
  });
}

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
