// The Envoy frontend: its rate limit service and its quota service, on the gRPC port. This file is loaded with
// every configuration, so the services are imported only if the section `envoy` is set.

import { listFirstNames } from "../../base/words.ts";
import type { CommonSettings, Frontend, FrontendContext, OpenFrontend } from "../frontend.ts";
import { proxyProblems } from "../proxy-policy.ts";
import { checkEnvoy } from "./check-envoy.ts";
import { listKeyForms } from "./envoy-key-forms.ts";
import { type EnvoySection, type EnvoySettings, envoySchema } from "./envoy-settings.ts";
import { resolveEnvoyFiles } from "./imported-limits.ts";
import { groupUsesByPolicy } from "./policy-uses.ts";
import { describeQuotas, findQuotaWarnings } from "./quota/quota-advice.ts";
import type { RateLimitService, ResponseExtension } from "./rate-limit-service.ts";
import { XdsLimits } from "./xds/xds-limits.ts";

export const envoyFrontend: Frontend<typeof envoySchema> = {
  schema: envoySchema,
  complete: resolveEnvoyFiles,
  check: checkEnvoy,
  warn: findQuotaWarnings,

  validatePolicy(policy, { envoy }) {
    const uses = envoy === undefined ? undefined : groupUsesByPolicy(envoy).get(policy.name);
    return proxyProblems(policy, uses ?? []);
  },

  describe(settings) {
    const { domains = {}, xds } = settings.envoy ?? {};
    const names = Object.keys(domains);
    return {
      Envoy:
        names.length > 0
          ? [`rate limit service on the gRPC port, for ${listFirstNames(names)}`]
          : [],
      xDS: xds?.url ? [`limits for Envoy from ${xds.url}, as the node ${xds.nodeId}`] : [],
      Quotas: describeQuotas(settings),
    };
  },

  keyForms: listKeyForms,

  async open(context, { envoy }) {
    return envoy === undefined ? undefined : openEnvoy(context, envoy);
  },
};

interface OpenEnvoy extends OpenFrontend<EnvoySettings & CommonSettings> {
  readonly rateLimits: RateLimitService;
}

/**
 * Adds both services to the gRPC port.
 * @param extension is passed by the command `tidegate ratelimit`, to imitate the responses of envoyproxy/ratelimit.
 */
export async function openEnvoy(
  context: FrontendContext,
  envoy: EnvoySection,
  extension?: ResponseExtension,
): Promise<OpenEnvoy> {
  const { RateLimitService } = await import("./rate-limit-service.ts");
  const { QuotaService } = await import("./quota/quota-service.ts");

  // xDS, by which a control plane sends limits, changes the settings of the running service. So it begins in start().
  let xds: XdsLimits | undefined;
  const hasControlPlane = envoy.xds !== undefined;
  const isWaitingForXds = () => xds?.isWaiting ?? hasControlPlane;

  const quotas = new QuotaService(context, envoy);
  const rateLimits = new RateLimitService(context, envoy, { isWaitingForXds, extension });
  context.grpcServices.push(rateLimits, quotas);

  // The node is not ready until xDS has been tried. In a rolling update, it would otherwise get calls before its
  // limits.
  const releaseReadiness = envoy.xds ? context.node.readiness.hold() : () => undefined;

  return {
    rateLimits,
    start(amend) {
      // Only an extension reads the rules' settings for metrics and metadata.
      const keepsExtras = extension !== undefined;
      xds = new XdsLimits({ ...context, keepsExtras, releaseReadiness }, amend);
      // Not awaited: it runs until a reload or the shutdown ends it.
      xds.follow(envoy.xds);
    },
    reload(settings) {
      rateLimits.reload(settings.envoy);
      quotas.reload(settings.envoy);
      xds?.follow(settings.envoy?.xds);
    },
    drain() {
      xds?.stop();
      quotas.close();
    },
  };
}
