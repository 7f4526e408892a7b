// Tells where a request or an address belongs: to this machine, or to a page of another origin.

import type { IncomingMessage } from "node:http";

/** Whether a host name or IP address, without brackets, always means this machine. */
export function isLoopback(host: string): boolean {
  return /^(localhost|::1|(::ffff:)?127(\.\d{1,3}){3})$/i.test(host);
}

/** Whether a browser sent the request for a page of another origin. */
export function isCrossOrigin({ headers }: IncomingMessage): boolean {
  const { origin, host, "sec-fetch-site": site = "none" } = headers;
  if (site !== "none" && site !== "same-origin") return true;
  return origin !== undefined && URL.parse(origin)?.host !== host;
}
