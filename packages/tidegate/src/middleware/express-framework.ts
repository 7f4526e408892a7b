// The requests and responses of Express, for "tidegate/express" and "tidegate/nest".

import type { Request, Response } from "express";
import { clientKey } from "./core/client-key.ts";
import type { Framework } from "./core/guard.ts";
import { fingerprintOf, setHeaders, watchExchange } from "./core/node-exchange.ts";
import { HEADER_OPTIONS } from "./core/options/options.ts";

export const EXPRESS: Framework<Request & { rateLimit?: unknown }, Response> = {
  options: HEADER_OPTIONS,
  clientIp(req) {
    const trust: unknown = req.app?.get("trust proxy");
    const isForwarded = Boolean(req.headers?.["x-forwarded-for"]);
    // `ips` has the hops that Express accepted. It is empty if the setting names other proxies than this peer.
    const isPeerTrusted = Boolean(trust) && req.ips?.length !== 0;
    return clientKey(req, {
      address: req.ip,
      trustsAll: trust === true,
      ignoresProxy: isForwarded && !isPeerTrusted,
      isProxy() {
        const trusts: unknown = req.app?.get("trust proxy fn");
        return typeof trusts === "function" && trusts(req.ip, req.ips?.length);
      },
      example: 'app.set("trust proxy", 1)',
    });
  },
  exchange: watchExchange,
  publish(req, res, decision, headers) {
    req.rateLimit = decision;
    setHeaders(res, headers);
  },
  fingerprint: (req) => fingerprintOf(req, req.originalUrl),
};
