// Builds the key for a forward auth request from the headers that the proxy sends. Two more functions detect a wrong
// `trustedHops`, with which all clients would be counted as one.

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
  return joinParts(key.map((part) => readKeyPart(part, headers, trustedHops)));
}

function readKeyPart(
  part: KeyPart,
  headers: IncomingHttpHeaders,
  trustedHops: TrustedProxies,
): string {
  if (part === "ip") return clientIp(headers, trustedHops);
  if (part === "path") return escapePart(normalizePath(requireHeader(headers, "x-forwarded-uri")));
  if (part === "method")
    return escapePart(requireHeader(headers, "x-forwarded-method").toUpperCase());

  // Without the header, count by IP address. A header's own "|" is escaped, so a client cannot forge this form.
  const value = headers[part.slice("header:".length)]?.toString();
  return value ? escapePart(value) : `|${clientIp(headers, trustedHops)}`;
}

/** If X-Forwarded-For lists only trusted proxies, returns the address that is counted in place of the client's. */
export function findProxyCountedAsClient(
  { trustedHops }: ForwardAuthEndpoint,
  headers: IncomingHttpHeaders,
): string | undefined {
  const forwardedFor = headers["x-forwarded-for"]?.toString();
  if (!forwardedFor || !lacksClient(forwardedFor, allTrustedProxies(trustedHops))) return undefined;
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
    (part) =>
      part === "ip" || (part.startsWith("header:") && !headers[part.slice("header:".length)]),
  );
  if (!usesAddress) return false;

  // A proxy that has found the client itself, as nginx does with set_real_ip_from, appends that address again.
  const hops = forwardedFor.split(",").map((hop) => hop.trim());
  const counted = forwardedAddress(forwardedFor, allTrustedProxies(trustedHops)).trim();
  return hops.indexOf(counted) === hops.length - 1;
}

/** A number of `trustedHops` counts the proxies in front of the one that calls us. That one is trusted too. */
function allTrustedProxies(trustedHops: TrustedProxies): TrustedProxies {
  return typeof trustedHops === "number" ? trustedHops + 1 : trustedHops;
}

/** The result needs no escapes. */
function clientIp(headers: IncomingHttpHeaders, trustedHops: TrustedProxies): string {
  const address = forwardedAddress(
    requireHeader(headers, "x-forwarded-for"),
    allTrustedProxies(trustedHops),
  );
  return addressKey(address, DEFAULT_IPV6_PREFIX) ?? "unknown";
}

/** Normalizes spellings that applications commonly treat as one path: "/a/..//%4Cogin/?x=1" becomes "/login". */
function normalizePath(uri: string): string {
  const [path = ""] = uri.split(/[?#]/, 1);
  return posix.resolve("/", percentDecode(path)).toLowerCase();
}

function requireHeader(headers: IncomingHttpHeaders, field: string): string {
  const value = headers[field];
  if (value) return value.toString();

  const name = field.replace(/\b[a-z]/g, (letter) => letter.toUpperCase());
  const detail = `This endpoint's key needs the header ${name}. Set it in the proxy; see docs/forward-auth.md.`;
  throw new ProblemError("invalid-request", detail, name);
}
