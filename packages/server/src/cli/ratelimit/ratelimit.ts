// `tidegate ratelimit`, which is /bin/ratelimit in the image: the service in the place of envoyproxy/ratelimit. See
// docs/design/service.md.
//
// It is `tidegate serve`, with settings from that service's variables and with adapted frontends. A frontend serves one
// protocol, and the service opens them in the order of their list.

import type { TLSSocket } from "node:tls";
import type { Configuration } from "../../configuration.ts";
import type { Frontend } from "../../frontends/frontend.ts";
import { NAMED_FRONTENDS } from "../../frontends/frontends.ts";
import type { Secure } from "../../net/tcp-server.ts";
import type { FrontendList } from "../../service.ts";
import { CommandError, type Context } from "../context.ts";
import { serve } from "../serve/serve.ts";
import { openPrometheus } from "./prometheus-port.ts";
import { openRatelimit } from "./ratelimit-frontend.ts";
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

type Openable = Pick<Frontend<never, Configuration>, "open">;

function buildFrontends(options: RatelimitOptions): FrontendList {
  return NAMED_FRONTENDS.flatMap(([name, frontend]): FrontendList => {
    if (name === "envoy") return replaceEnvoy(options);
    return [[name, withHostAndTls(name, frontend, options)]];
  });
}

/** Returns this command's version of Envoy's frontend, and the port for Prometheus if that is on. */
function replaceEnvoy(options: RatelimitOptions): FrontendList {
  const { prometheus } = options;
  if (prometheus === undefined) {
    const envoy: Openable = {
      open: (context, settings) => openRatelimit(context, settings, options, undefined),
    };
    return [["envoy", envoy]];
  }

  // Envoy's frontend counts hits in these metrics, and the port for Prometheus serves them. They depend on the
  // configuration, which is not loaded yet, so the frontend that opens first creates them.
  let metrics: RuleMetrics | undefined;
  function ensureMetrics({ envoy }: Configuration): RuleMetrics {
    metrics ??= new RuleMetrics(envoy?.fileDefaults?.nearLimit);
    return metrics;
  }

  const envoy: Openable = {
    open: (context, settings) => openRatelimit(context, settings, options, ensureMetrics(settings)),
  };
  const scrapePort: Openable = {
    open: (context, settings) => openPrometheus(context, ensureMetrics(settings), prometheus),
  };
  return [
    ["envoy", envoy],
    ["prometheus", scrapePort],
  ];
}

/** envoyproxy/ratelimit has a host and TLS for each port, whereas Tidegate has them once for all. */
function withHostAndTls(name: string, frontend: Openable, options: RatelimitOptions): Openable {
  return {
    open(context, settings) {
      const secure = chooseTls(name, context.secure, settings, options);
      const host = options.hosts?.[name] ?? settings.host;
      return frontend.open({ ...context, secure }, { ...settings, host });
    },
  };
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

/**
 * `secure` passes the TLS options to a function that creates a server. With the returned version, that server closes
 * each connection without a valid client certificate, or without `name` among the certificate's DNS names.
 */
function demandCertificate(secure: Secure, name: string | undefined): Secure {
  return (createServer) => {
    const server = secure((options) => createServer({ ...options, rejectUnauthorized: true }));
    return server.on("secureConnection", (socket: TLSSocket) => {
      if (name && !certifiesName(socket, name)) socket.destroy();
    });
  };
}

function certifiesName(socket: TLSSocket, name: string): boolean {
  return Boolean(socket.getPeerX509Certificate()?.checkHost(name, { subject: "never" }));
}
