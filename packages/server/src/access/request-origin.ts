// Finds out where an admin request without a token comes from. The address of the socket is not enough: a proxy or a
// browser on this machine sends requests for strangers.

import type { IncomingMessage } from "node:http";

const PROXY_HEADERS = /^(forwarded|via|x-forwarded-.*|x-real-ip)$/;

/** Whether a host name or IP address, without brackets, always means this machine. */
export function isLoopback(host: string): boolean {
  return /^(localhost|::1|(::ffff:)?127(\.\d{1,3}){3})$/i.test(host);
}

/** Returns why the request may be from another machine; undefined if it is from this one. */
export function whyNotLocal({ socket, headers }: IncomingMessage): string | undefined {
  // Not all of 127.0.0.0/8: the sidecar of a service mesh forwards connections from an address such as 127.0.0.6.
  if (!/^(::1|(::ffff:)?127\.0\.0\.1)$/.test(socket.remoteAddress ?? ""))
    return "comes from another address";
  const proxied = Object.keys(headers).find((name) => PROXY_HEADERS.test(name));
  if (proxied !== undefined) return `has the proxy header ${proxied}`;
  // The owner of any other name can point it to 127.0.0.1 (DNS rebinding).
  const host = (headers.host ?? "").replace(/:\d+$/, "").replace(/^\[(.*)\]$/, "$1");
  return isLoopback(host) ? undefined : "is addressed to a host other than localhost or 127.0.0.1";
}

/** Whether a browser sent the request for a page of another origin. */
export function isCrossOrigin({ headers }: IncomingMessage): boolean {
  const { origin, host, "sec-fetch-site": site = "none" } = headers;
  if (site !== "none" && site !== "same-origin") return true;
  return origin !== undefined && URL.parse(origin)?.host !== host;
}
