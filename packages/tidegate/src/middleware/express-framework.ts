// Connects the shared logic of the middlewares to Express, for "tidegate/express" and "tidegate/nest".

import type { Request, Response } from "express";
import { clientKey } from "./core/client-key.ts";
import type { Framework } from "./core/framework.ts";
import { fingerprintOf, setHeaders, watchExchange } from "./core/node-exchange.ts";
import { HEADER_OPTIONS } from "./core/options/options.ts";

export const EXPRESS: Framework<Request & { rateLimit?: unknown }, Response> = {
  extraOptions: HEADER_OPTIONS,
  clientIp,
  exchange: watchExchange,
  publish(req, res, decision, headers) {
    req.rateLimit = decision;
    setHeaders(res, headers);
  },
  fingerprint: (req) => fingerprintOf(req, req.originalUrl),
};

/**
 * Express finds the address itself, by its setting "trust proxy". The other facts serve warnings about that setting.
 * A mocked request may lack `app`, `headers` and `ips`.
 */
function clientIp(req: Request): string {
  const trustSetting: unknown = req.app?.get("trust proxy");
  const isForwarded = Boolean(req.headers?.["x-forwarded-for"]);
  // `ips` has the hops that Express accepted. It is empty if the setting names other proxies than this peer.
  const isPeerTrusted = Boolean(trustSetting) && req.ips?.length !== 0;

  return clientKey(req, {
    address: req.ip,
    trustsAll: trustSetting === true,
    ignoresProxy: isForwarded && !isPeerTrusted,
    isProxy: () => isTrustedProxy(req),
    example: 'app.set("trust proxy", 1)',
  });
}

/** Whether `req.ip` is itself a trusted proxy. Express compiles its setting to a function of an address and its hop. */
function isTrustedProxy(req: Request): boolean {
  const trusts: unknown = req.app?.get("trust proxy fn");
  return typeof trusts === "function" && trusts(req.ip, req.ips?.length);
}
