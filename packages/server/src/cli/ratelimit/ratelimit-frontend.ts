// Makes the Envoy frontend behave like envoyproxy/ratelimit: its errors, metadata and metrics, /json and
// /healthcheck.
//
// It extends what other frontends serve, so its place in their order matters. It must open after Envoy's frontend,
// whose service it changes, and before those of HTTP and gRPC, which read the routes and services when they open.

import { withoutOverlap } from "tidegate-control/base";
import { ProblemError } from "../../base/problem.ts";
import type { Configuration } from "../../configuration.ts";
import {
  type AnsweredRequest,
  RateLimitService,
} from "../../frontends/envoy/rate-limit-service.ts";
import type { FrontendContext, OpenFrontend } from "../../frontends/frontend.ts";
import { createServer } from "../../frontends/http/http-server.ts";
import { sendBody } from "../../net/http/answer.ts";
import { createRouter, get, type HttpHandler } from "../../net/http/router.ts";
import { listen } from "../../net/tcp-server.ts";
import { METRICS_TYPE } from "../../telemetry/exposition.ts";
import { createJsonRoute } from "./json-route.ts";
import { metadataWriter } from "./messages.ts";
import { RuleMetrics } from "./rule-metrics.ts";
import type { RatelimitOptions } from "./variables.ts";

/** Created once, because a stack trace takes longer than a decision. */
const NO_REDIS = new ProblemError("store-unavailable", "Redis does not answer.");

/** Returns the port for Prometheus, or undefined if that is off. The rest is served on the other frontends' ports. */
export async function openRatelimit(
  context: FrontendContext,
  { envoy }: Configuration,
  { health, prometheus, sendsMetadata, headers }: RatelimitOptions,
): Promise<OpenFrontend | undefined> {
  const { grpcServices, httpRoutes } = context;
  const service = grpcServices.find((grpcService) => grpcService instanceof RateLimitService);
  if (service === undefined) throw new Error("the Envoy frontend must open first");
  const metrics =
    prometheus === undefined ? undefined : new RuleMetrics(envoy?.fileDefaults?.nearLimit);

  service.numberHeaders = headers;
  service.extension = (message) => {
    // The message is valid only now, so the metadata is prepared before the limiter decides.
    const addMetadata = sendsMetadata ? metadataWriter(message) : undefined;
    return (response, answered) => {
      const hasFailed = hasStoreFailed(answered);
      metrics?.count(answered, hasFailed);
      if (hasFailed) throw NO_REDIS;
      return addMetadata?.(response, answered) ?? response;
    };
  };

  // Clients ask gRPC health for a service of this name. It needs no methods.
  grpcServices.push({ name: "ratelimit", protoFile: service.protoFile, methods: {} });
  httpRoutes["/json"] = createJsonRoute(service, context);
  httpRoutes["/healthcheck"] = createHealthRoute(context, health);

  if (prometheus === undefined || metrics === undefined) return undefined;
  return servePrometheus(context, metrics, prometheus);
}

/**
 * Without Redis, envoyproxy/ratelimit returns an error where Tidegate would fail open. A denial is never replaced by
 * that error, not even one for overload, because after an error Envoy may allow the request.
 */
function hasStoreFailed({ calls }: AnsweredRequest): boolean {
  const hasFailedOpen = calls.some((call) => call?.decision?.source === "fail-open");
  return hasFailedOpen && !calls.some((call) => call?.isDenied);
}

function createHealthRoute(
  { readiness, node }: FrontendContext,
  health: RatelimitOptions["health"],
): HttpHandler {
  return get((_, response) => {
    const { ready, store } = readiness.check();
    const lacksRedis = health?.needsRedis && store === "unavailable";
    const lacksLimits = health?.needsLimits && node.control.policies.byName.size === 0;

    const headers = { "Content-Type": "text/plain" };
    if (ready && !lacksRedis && !lacksLimits) sendBody(response, readiness, 200, "OK", headers);
    else sendBody(response, readiness, 500, "", headers);
  });
}

async function servePrometheus(
  context: FrontendContext,
  rules: RuleMetrics,
  { path = "/metrics", ...address }: NonNullable<RatelimitOptions["prometheus"]>,
): Promise<OpenFrontend> {
  const { metrics, timers, readiness } = context;
  // Concurrent scrapes share one response body.
  const write = withoutOverlap(() => metrics.write(timers, rules.read()));
  const page = get(async (_, response) => {
    sendBody(response, readiness, 200, await write(), { "Content-Type": METRICS_TYPE });
  });
  const listener = createRouter({ [path]: page }, `this port serves ${path}`, context);

  const { server, drain } = createServer({ ...context, secure: undefined }, listener);
  const setting = "PROMETHEUS_ADDR";
  const port = { ...address, name: "Prometheus", setting, hostSetting: setting };
  return { address: await listen(server, port), drain };
}
