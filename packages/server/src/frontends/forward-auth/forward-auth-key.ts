// Builds the key of an endpoint from the headers that a proxy sends.

import type { IncomingHttpHeaders } from "node:http";
import { posix } from "node:path";
import { unescape as percentDecode } from "node:querystring";
import {
  addressKey,
  DEFAULT_IPV6_PREFIX,
  forwardedAddress,
  lacksClient,
  type TrustedProxies,
} from "tidegate/internal/options";
import { ProblemError } from "../../base/problem.ts";
import { escapePart, joinParts, type KeyPart } from "../key-forms.ts";
import type { ForwardAuthEndpoint } from "./forward-auth-settings.ts";

/**
 * Returns the parts of the key joined by "|", such as "192.0.2.1|/login".
 * @throws ProblemError if the proxy did not send an X-Forwarded header that the key needs.
 */
export function forwardAuthKey(
  { key, trustedHops }: ForwardAuthEndpoint,
  headers: IncomingHttpHeaders,
): string {
  return joinParts(key.map((part) => escapedPart(part, headers, trustedHops)));
}

function escapedPart(
  part: KeyPart,
  headers: IncomingHttpHeaders,
  trustedHops: TrustedProxies,
): string {
  if (part === "ip") return clientIp(headers, trustedHops);
  if (part === "path") return escapePart(normalPath(required(headers, "x-forwarded-uri")));
  if (part === "method") return escapePart(required(headers, "x-forwarded-method").toUpperCase());
  const value = headers[part.slice("header:".length)]?.toString();
  // No other part is empty, so a client cannot send a header that has the key of an address.
  return value ? escapePart(value) : `|${clientIp(headers, trustedHops)}`;
}

/** Returns the client's IP address if it is that of a trusted hop. */
export function proxyAsClient(
  { trustedHops }: ForwardAuthEndpoint,
  headers: IncomingHttpHeaders,
): string | undefined {
  const hops = headers["x-forwarded-for"]?.toString();
  return hops && lacksClient(hops, proxiesOf(trustedHops))
    ? clientIp(headers, trustedHops)
    : undefined;
}

/** Whether the key has the last of several addresses in X-Forwarded-For, which is then probably a load balancer. */
export function countsUntrustedHop(
  { key, trustedHops }: ForwardAuthEndpoint,
  headers: IncomingHttpHeaders,
): boolean {
  const forwardedFor = headers["x-forwarded-for"]?.toString();
  if (!forwardedFor?.includes(",")) return false;

  const usesAddress = key.some(
    (part) =>
      part === "ip" || (part.startsWith("header:") && !headers[part.slice("header:".length)]),
  );
  if (!usesAddress) return false;

  // A proxy that has found the client itself, as nginx does with set_real_ip_from, appends that address again.
  const hops = forwardedFor.split(",").map((hop) => hop.trim());
  const counted = forwardedAddress(forwardedFor, proxiesOf(trustedHops)).trim();
  return hops.indexOf(counted) === hops.length - 1;
}

/** `trustedHops` are the proxies in front of the one that asks the endpoint. */
function proxiesOf(trustedHops: TrustedProxies): TrustedProxies {
  return typeof trustedHops === "number" ? trustedHops + 1 : trustedHops;
}

/** The result needs no escapes. */
function clientIp(headers: IncomingHttpHeaders, trustedHops: TrustedProxies): string {
  const address = forwardedAddress(required(headers, "x-forwarded-for"), proxiesOf(trustedHops));
  return addressKey(address, DEFAULT_IPV6_PREFIX) ?? "unknown";
}

/** Normalizes spellings that applications commonly treat as one path: "/a/..//%4Cogin/?x=1" becomes "/login". */
function normalPath(uri: string): string {
  return posix.resolve("/", percentDecode(uri.split(/[?#]/, 1)[0]!)).toLowerCase();
}

function required(headers: IncomingHttpHeaders, field: string): string {
  const value = headers[field];
  if (value) return value.toString();
  const name = field.replace(/\b[a-z]/g, (letter) => letter.toUpperCase());
  const detail = `This endpoint's key needs the header ${name}. Set it in the proxy; see docs/forward-auth.md.`;
  throw new ProblemError("invalid-request", detail, name);
}
