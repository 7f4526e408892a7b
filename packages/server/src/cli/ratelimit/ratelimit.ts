// `tidegate ratelimit`, which is /bin/ratelimit in the image: the service in the place of envoyproxy/ratelimit. See
// docs/design/envoy.md.

import type { TLSSocket } from "node:tls";
import type { Configuration } from "../../configuration.ts";
import { NAMED_FRONTENDS } from "../../frontends/frontends.ts";
import type { Secure } from "../../net/tcp-server.ts";
import type { FrontendList } from "../../service.ts";
import { CommandError, type Context } from "../context.ts";
import { serve } from "../serve/serve.ts";
import { openPrometheus, openRatelimit } from "./ratelimit-frontend.ts";
import { RuleMetrics } from "./rule-metrics.ts";
import { type RatelimitOptions, translateVariables } from "./variables.ts";

export function ratelimit(
  given: { readonly config?: string; readonly ignored: readonly string[] },
  context: Context,
): Promise<number> {
  const { settings, options, problems, warnings } = translateVariables(context.environment);
  if (problems.length > 0) throw new CommandError(problems.join("\n"));
  if (given.ignored.length > 0) {
    warnings.push(
      "the arguments are ignored; to use a Tidegate configuration file, set TIDEGATE_CONFIG",
    );
  }

  return serve(given, context, {
    translated: settings,
    warnings,
    frontends: buildFrontends(options),
  });
}

/** A frontend serves one protocol. The service opens those of its list in order. */
type NamedFrontend = FrontendList[number];

function nameFrontend(name: NamedFrontend[0], open: NamedFrontend[1]["open"]): NamedFrontend {
  return [name, { open }];
}

function buildFrontends(options: RatelimitOptions): FrontendList {
  return NAMED_FRONTENDS.flatMap(([name, frontend]) =>
    name === "envoy" ? replaceEnvoy(options) : [withHostAndTls([name, frontend], options)],
  );
}

/** Returns this command's version of Envoy's frontend, and the port for Prometheus if that is on. */
function replaceEnvoy(options: RatelimitOptions): FrontendList {
  const { prometheus } = options;

  // Envoy's frontend counts, and the other reads. The settings for the metrics are known only when the first opens.
  let metrics: RuleMetrics | undefined;
  function sharedMetrics({ envoy }: Configuration): RuleMetrics {
    metrics ??= new RuleMetrics(envoy?.fileDefaults?.nearLimit);
    return metrics;
  }

  const envoy = nameFrontend("envoy", (context, settings) => {
    const counters = prometheus === undefined ? undefined : sharedMetrics(settings);
    return openRatelimit(context, settings, options, counters);
  });
  if (prometheus === undefined) return [envoy];

  const scrapePort = nameFrontend("prometheus", (context, settings) =>
    openPrometheus(context, sharedMetrics(settings), prometheus),
  );
  return [envoy, scrapePort];
}

/** envoyproxy/ratelimit has a host and TLS for each port, whereas Tidegate has them once for all. */
function withHostAndTls([name, frontend]: NamedFrontend, options: RatelimitOptions): NamedFrontend {
  return nameFrontend(name, (context, settings) => {
    const secure = chooseTls(name, context.secure, settings, options);
    const host = options.hosts?.[name] ?? settings.host;
    return frontend.open({ ...context, secure }, { ...settings, host });
  });
}

/** GRPC_SERVER_USE_TLS secures only the gRPC port. Without it, TLS is as the configuration file sets it. */
function chooseTls(
  frontend: string,
  secure: Secure | undefined,
  settings: Configuration,
  { tls }: RatelimitOptions,
): Secure | undefined {
  if (!tls?.isOn) return secure;
  if (frontend !== "grpc" || secure === undefined) return undefined;
  return settings.tls.clientCa ? demandCertificate(secure, tls.name) : secure;
}

/** Closes each connection without a valid client certificate, or without `name` among its DNS names. */
function demandCertificate(secure: Secure, name: string | undefined): Secure {
  function checkName(socket: TLSSocket): void {
    if (!name) return;
    const hasName = socket.getPeerX509Certificate()?.checkHost(name, { subject: "never" });
    if (!hasName) socket.destroy();
  }

  return (create) => {
    const server = secure((options) => create({ ...options, rejectUnauthorized: true }));
    return server.on("secureConnection", checkName);
  };
}
