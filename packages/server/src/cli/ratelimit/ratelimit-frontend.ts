// Makes the Envoy frontend behave like envoyproxy/ratelimit: its errors, metadata and metrics, /json and
// /healthcheck.

import { withoutOverlap } from "tidegate-control/base";
import { ProblemError } from "../../base/problem.ts";
import type { Configuration } from "../../configuration.ts";
import { RateLimitService } from "../../frontends/envoy/rate-limit-service.ts";
import type { FrontendContext, OpenFrontend } from "../../frontends/frontend.ts";
import { createServer } from "../../frontends/http/http-server.ts";
import { sendBody } from "../../net/http/answer.ts";
import { createRouter, get } from "../../net/http/router.ts";
import { listen } from "../../net/tcp-server.ts";
import { METRICS_TYPE } from "../../telemetry/exposition.ts";
import { createJsonRoute } from "./json-route.ts";
import { metadataWriter } from "./messages.ts";
import { RuleMetrics } from "./rule-metrics.ts";
import type { RatelimitOptions } from "./variables.ts";

/** Created once, because a stack trace takes longer than a decision. */
const NO_REDIS = new ProblemError("store-unavailable", "Redis does not answer.");

/** Its own port is that of Prometheus. */
export async function openRatelimit(
  context: FrontendContext,
  { envoy }: Configuration,
  { health, prometheus, sendsMetadata, headers }: RatelimitOptions,
): Promise<OpenFrontend | undefined> {
  const { grpcServices, httpRoutes, readiness, node } = context;
  const service = grpcServices.find((grpcService) => grpcService instanceof RateLimitService)!;
  const metrics = prometheus && new RuleMetrics(envoy?.fileDefaults?.nearLimit);
  service.numberHeaders = headers;
  service.extension = (message) => {
    const addMetadata = sendsMetadata ? metadataWriter(message) : undefined;
    return (response, answered) => {
      const { calls } = answered;
      // A denial stands, also one for overload: after an error, Envoy may allow the request.
      const hasFailed =
        calls.some((call) => call?.decision?.source === "fail-open") &&
        !calls.some((call) => call?.isDenied);
      metrics?.count(answered, hasFailed);
      if (hasFailed) throw NO_REDIS;
      return addMetadata?.(response, answered) ?? response;
    };
  };
  // Only its name is used, by gRPC health.
  grpcServices.push({ name: "ratelimit", protoFile: service.protoFile, methods: {} });
  httpRoutes["/json"] = createJsonRoute(service, context);
  httpRoutes["/healthcheck"] = get((_, response) => {
    const { ready, store } = readiness.check();
    const lacksRedis = health?.needsRedis && store === "unavailable";
    const lacksLimits = health?.needsLimits && node.control.policies.byName.size === 0;
    const [status, body] = !ready || lacksRedis || lacksLimits ? [500, ""] : [200, "OK"];
    sendBody(response, readiness, status, body, { "Content-Type": "text/plain" });
  });
  return metrics && servePrometheus(context, metrics, prometheus);
}

async function servePrometheus(
  context: FrontendContext,
  rules: RuleMetrics,
  { path = "/metrics", ...address }: NonNullable<RatelimitOptions["prometheus"]>,
): Promise<OpenFrontend> {
  const { metrics, timers, readiness } = context;
  /** Concurrent scrapes share one response body. */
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
