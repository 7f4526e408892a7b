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
  if (given.ignored.length > 0)
    warnings.push(
      "the arguments are ignored; to use a Tidegate configuration file, set TIDEGATE_CONFIG",
    );
  return serve(given, context, {
    translated: settings,
    warnings,
    frontends: buildFrontends(options),
  });
}

/** Returns the usual frontends, each with its own host and TLS, and one more after Envoy's. */
function buildFrontends(options: RatelimitOptions): FrontendList {
  const { hosts, tls } = options;
  const secureOf = (name: string, { secure }: FrontendContext, settings: Configuration) => {
    if (!tls?.isOn) return secure;
    if (name !== "grpc") return undefined;
    return settings.tls.clientCa ? demandCertificate(secure!, tls.name) : secure;
  };
  const prometheus: FrontendList[number] = [
    "prometheus",
    { open: (context, settings) => openRatelimit(context, settings, options) },
  ];
  return NAMED_FRONTENDS.flatMap(([name, frontend]): FrontendList => {
    const open = (context: FrontendContext, settings: Configuration) =>
      frontend.open(
        { ...context, secure: secureOf(name, context, settings) },
        { ...settings, host: hosts?.[name] ?? settings.host },
      );
    return name === "envoy" ? [[name, { open }], prometheus] : [[name, { open }]];
  });
}

/** Closes each connection without a valid client certificate, or without `name` among its DNS names. */
function demandCertificate(secure: Secure, name: string | undefined): Secure {
  const checkName = (socket: TLSSocket) => {
    if (name && !socket.getPeerX509Certificate()?.checkHost(name, { subject: "never" }))
      socket.destroy();
  };
  return (create) =>
    secure((options) => create({ ...options, rejectUnauthorized: true })).on(
      "secureConnection",
      checkName,
    );
}
