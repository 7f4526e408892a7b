// Makes Tidegate's frontend for Envoy behave like the service envoyproxy/ratelimit. It extends each response, and adds
// that service's HTTP routes, /json and /healthcheck.

import { ProblemError } from "../../base/problem.ts";
import type { Configuration } from "../../configuration.ts";
import { openEnvoy } from "../../frontends/envoy/envoy-frontend.ts";
import type {
  AnsweredRequest,
  ResponseExtension,
} from "../../frontends/envoy/rate-limit-service.ts";
import type { FrontendContext, OpenFrontend } from "../../frontends/frontend.ts";
import { sendBody } from "../../net/http/answer.ts";
import { get, type HttpHandler } from "../../net/http/router.ts";
import { addExtraHeaders } from "./extra-headers.ts";
import { createJsonRoute } from "./json-route.ts";
import { metadataWriter } from "./messages.ts";
import type { RuleMetrics } from "./rule-metrics.ts";
import type { RatelimitOptions } from "./variables.ts";

/** Created once, because a stack trace takes longer than a decision. */
const NO_REDIS = new ProblemError("store-unavailable", "Redis does not answer.");

/** A frontend registers its services and routes in `context`. The gRPC and HTTP ports then serve them. */
export async function openRatelimit(
  context: FrontendContext,
  { envoy }: Configuration,
  options: RatelimitOptions,
  ruleMetrics: RuleMetrics | undefined,
): Promise<OpenFrontend<Configuration>> {
  if (envoy === undefined) throw new Error("the section envoy must be set");
  const frontend = await openEnvoy(context, envoy, createExtension(options, ruleMetrics));
  const { rateLimits } = frontend;

  // Clients ask gRPC health for a service of this name. It needs no methods.
  context.grpcServices.push({ name: "ratelimit", protoFile: rateLimits.protoFile, methods: {} });
  context.httpRoutes["/json"] = createJsonRoute(rateLimits, context);
  context.httpRoutes["/healthcheck"] = createHealthRoute(context, options.health);
  return frontend;
}

/** `prepare` sees a request before its decision. `finish` then counts it, and fails it or extends its response. */
function createExtension(
  options: RatelimitOptions,
  ruleMetrics: RuleMetrics | undefined,
): ResponseExtension {
  return {
    numberHeaders: options.headers,
    chargesOnlyDenials: options.chargesOnlyDenials,
    prepare(message) {
      const addMetadata = options.sendsMetadata ? metadataWriter(message) : undefined;

      return function finish(response, answered) {
        const hasFailed = hasStoreFailed(answered);
        ruleMetrics?.count(answered, hasFailed);
        if (hasFailed) throw NO_REDIS;

        const withHeaders = addExtraHeaders(response, options);
        return addMetadata?.(withHeaders, answered) ?? withHeaders;
      };
    },
  };
}

/**
 * Without Redis, envoyproxy/ratelimit returns an error, which here replaces "allow". A denial is never replaced by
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
