// Detects a wrong `trustedHops`, with which the address of a proxy is taken for that of its clients. They would then
// all share one limit.

import type { IncomingHttpHeaders } from "node:http";
import { lacksClient } from "tidegate/internal/options";
import { allTrustedProxies, clientHop, clientIp, headerNameOf } from "./forward-auth-key.ts";
import type { ForwardAuthEndpoint } from "./forward-auth-settings.ts";

/** If X-Forwarded-For lists only named proxies, returns the address that is counted in place of the client's. */
export function findProxyCountedAsClient(
  { trustedHops }: ForwardAuthEndpoint,
  headers: IncomingHttpHeaders,
): string | undefined {
  const forwardedFor = headers["x-forwarded-for"]?.toString();
  const proxies = allTrustedProxies(trustedHops);
  if (!forwardedFor || proxies === undefined || !lacksClient(forwardedFor, proxies))
    return undefined;
  return clientIp(headers, trustedHops);
}

/** Whether the key has the last of several addresses in X-Forwarded-For, which is then probably a load balancer. */
export function countsUntrustedHop(
  { key, trustedHops }: ForwardAuthEndpoint,
  headers: IncomingHttpHeaders,
): boolean {
  const forwardedFor = headers["x-forwarded-for"]?.toString();
  if (!forwardedFor?.includes(",")) return false;

  const usesAddress = key.some(
    (part) => part === "ip" || (part.startsWith("header:") && !headers[headerNameOf(part)]),
  );
  if (!usesAddress) return false;

  // A proxy that has found the client itself, as nginx does with set_real_ip_from, appends that address again.
  // So the counted address is suspect only if its first occurrence is the last hop.
  const hops = forwardedFor.split(",").map((hop) => hop.trim());
  const counted = clientHop(forwardedFor, trustedHops).trim();
  return hops.indexOf(counted) === hops.length - 1;
}
