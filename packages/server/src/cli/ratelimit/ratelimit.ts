// `tidegate ratelimit`, which is /bin/ratelimit in the image: the service in the place of envoyproxy/ratelimit. See
// docs/design/envoy.md.

import type { TLSSocket } from "node:tls";
import type { Configuration } from "../../configuration.ts";
import type { FrontendContext } from "../../frontends/frontend.ts";
import { NAMED_FRONTENDS } from "../../frontends/frontends.ts";
import type { Secure } from "../../net/tcp-server.ts";
import type { FrontendList } from "../../service.ts";
import { CommandError, type Context } from "../context.ts";
import { serve } from "../serve/serve.ts";
import { openRatelimit } from "./ratelimit-frontend.ts";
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

/** Returns the usual frontends, each with its own host and TLS. The frontend of this command follows Envoy's. */
function buildFrontends(options: RatelimitOptions): FrontendList {
  // The name of a frontend labels its address, and this one's address is that for Prometheus.
  const extra: FrontendList[number] = [
    "prometheus",
    { open: (context, settings) => openRatelimit(context, settings, options) },
  ];

  return NAMED_FRONTENDS.flatMap(([name, frontend]): FrontendList => {
    function open(context: FrontendContext, settings: Configuration) {
      const secure = chooseTls(name, context.secure, settings, options);
      const host = options.hosts?.[name] ?? settings.host;
      return frontend.open({ ...context, secure }, { ...settings, host });
    }
    return name === "envoy" ? [[name, { open }], extra] : [[name, { open }]];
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
