// The admin port: the probes, /metrics, the dashboard and the admin API.
// The code of the last three is imported on demand, so that the service starts sooner.

import { withoutOverlap } from "tidegate-control/base";
import { readVersion } from "../../base/version.ts";
import { createRouter, type HttpHandler, type HttpRoutes, pathOf } from "../../net/http/router.ts";
import { createWebServer } from "../../net/http/web-server.ts";
import type { PortSettings } from "../../net/listen-error.ts";
import { listen } from "../../net/tcp-server.ts";
import { METRICS_TYPE, type Metric } from "../../telemetry/exposition.ts";
import type { FrontendContext, OpenFrontend } from "../frontend.ts";
import { createProbes } from "../probes.ts";
import { serveContent } from "./serve-content.ts";

const PRELOAD_API_MS = 1_000;

/** @throws ListenError if the port is not available. */
export async function startAdminServer(
  context: FrontendContext,
  port: PortSettings,
): Promise<OpenFrontend> {
  const api = createLazyApi(context);
  const dashboard = serveContent(context, async (request) => {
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
 * Imports the admin API a second after the start, or for its first request if that comes earlier. Importing and
 * answering both keep checks waiting, and the preload keeps the two pauses apart.
 */
function createLazyApi(context: FrontendContext): { handle: HttpHandler; cancelPreload(): void } {
  // This timer fires only once, because load() cancels it.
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

/** Adds the metrics of the process to the registry, and returns a function that renders all metrics. */
function createMetricsPage({ metrics, timers }: FrontendContext) {
  let readProcess: (() => Promise<Metric[]>) | undefined;
  metrics.add(async function* () {
    const { watchProcess } = await import("../../telemetry/process-metrics.ts");
    readProcess ??= watchProcess(readVersion());
    yield* await readProcess();
  });

  // Concurrent requests share one response body, so many of them cost no more.
  return withoutOverlap(async () => {
    return { status: 200, type: METRICS_TYPE, body: await metrics.write(timers) };
  });
}
