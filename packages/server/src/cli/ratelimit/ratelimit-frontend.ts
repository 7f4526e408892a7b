// Envoy's frontend as envoyproxy/ratelimit has it: with its errors, metadata and metrics, /json and /healthcheck.

import { withoutOverlap } from "tidegate-control/base";
import { ProblemError } from "../../base/problem.ts";
import type { Configuration } from "../../configuration.ts";
import { openEnvoy } from "../../frontends/envoy/envoy-frontend.ts";
import type {
  AnsweredRequest,
  ResponseExtension,
} from "../../frontends/envoy/rate-limit-service.ts";
import type { FrontendContext, OpenFrontend } from "../../frontends/frontend.ts";
import { createServer } from "../../frontends/http/http-server.ts";
import { sendBody } from "../../net/http/answer.ts";
import { createRouter, get, type HttpHandler } from "../../net/http/router.ts";
import { listen } from "../../net/tcp-server.ts";
import { METRICS_TYPE } from "../../telemetry/exposition.ts";
import { createJsonRoute } from "./json-route.ts";
import { metadataWriter } from "./messages.ts";
import type { RuleMetrics } from "./rule-metrics.ts";
import type { RatelimitOptions } from "./variables.ts";

/** Created once, because a stack trace takes longer than a decision. */
const NO_REDIS = new ProblemError("store-unavailable", "Redis does not answer.");

/** Opens in the place of Envoy's frontend, and serves on the ports of gRPC and HTTP. */
export async function openRatelimit(
  context: FrontendContext,
  { envoy }: Configuration,
  options: RatelimitOptions,
  metrics: RuleMetrics | undefined,
): Promise<OpenFrontend<Configuration>> {
  if (envoy === undefined) throw new Error("the section envoy must be set");
  const frontend = await openEnvoy(context, envoy, createExtension(options, metrics));
  const { rateLimits } = frontend;

  // Clients ask gRPC health for a service of this name. It needs no methods.
  context.grpcServices.push({ name: "ratelimit", protoFile: rateLimits.protoFile, methods: {} });
  context.httpRoutes["/json"] = createJsonRoute(rateLimits, context);
  context.httpRoutes["/healthcheck"] = createHealthRoute(context, options.health);
  return frontend;
}

function createExtension(
  { sendsMetadata, headers }: RatelimitOptions,
  metrics: RuleMetrics | undefined,
): ResponseExtension {
  return {
    numberHeaders: headers,
    prepare(message) {
      const addMetadata = sendsMetadata ? metadataWriter(message) : undefined;

      return function finish(response, answered) {
        const hasFailed = hasStoreFailed(answered);
        metrics?.count(answered, hasFailed);
        if (hasFailed) throw NO_REDIS;
        return addMetadata?.(response, answered) ?? response;
      };
    },
  };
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

/** Opens a port with the metrics of the service and of the rules. */
export async function openPrometheus(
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
