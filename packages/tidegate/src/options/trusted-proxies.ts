// Finds the client in X-Forwarded-For. Each proxy appends its peer, so only the last entries can be trusted: the client
// may have written the others. Unless a setting names the proxies, every private address is taken for one.

import { AddressRanges } from "./address-ranges.ts";
import { bareAddress } from "./client-ip.ts";
import { parseAddress } from "./ip-address.ts";
import { optionError } from "./options.ts";
import type { FieldName } from "./problem.ts";
import { isAddressRange, rejectMalformedRange } from "./range-notation.ts";

/** The number of proxies, or their IP addresses and ranges. @inline */
export type TrustedProxies = number | readonly string[];

const MAX_PROXIES = 16;

/** Loopback, private and link-local addresses. No connection from the internet has one. */
const PRIVATE_RANGES = [
  "127.0.0.0/8",
  "10.0.0.0/8",
  "172.16.0.0/12",
  "192.168.0.0/16",
  "169.254.0.0/16",
  "::1",
  "fc00::/7",
  "fe80::/10",
];

/** @throws TidegateError INVALID_OPTION, field "trustProxy". */
export function validateTrustProxy(value: TrustedProxies): TrustedProxies {
  if (Array.isArray(value) && value.length > 0) {
    return value.map((range, index) => validateProxyRange(["trustProxy", index], range));
  }
  if (typeof value === "number" && Number.isInteger(value) && value >= 0 && value <= MAX_PROXIES) {
    return value;
  }

  const expected = `a whole number from 0 to ${MAX_PROXIES}, or a list of IP ranges such as ["10.0.0.0/8"]`;
  throw optionError("trustProxy", expected, value);
}

/** @throws TidegateError INVALID_OPTION with `field`, unless the value is an IP address or range. */
export function validateProxyRange(field: FieldName, value: unknown): string {
  if (typeof value === "string") {
    const range = asRange(value);
    rejectMalformedRange(field, range);
    if (isAddressRange(range)) return value;
  }
  throw optionError(field, 'an IP address or range such as "10.0.0.0/8"', value);
}

/**
 * Returns the proxies that a setting names, or undefined if the default rule applies. A list with a range of all
 * addresses names nobody: it would let every client choose its address.
 */
export function namedProxies(setting: TrustedProxies | undefined): TrustedProxies | undefined {
  const hasEverybody = typeof setting === "object" && setting.some((range) => range.endsWith("/0"));
  return hasEverybody ? undefined : setting;
}

/** Whether the default rule takes an address for a proxy. */
export function isPrivate(address: string): boolean {
  return isProxy(address, PRIVATE_RANGES);
}

/**
 * The default rule. Returns the last public address of the hops, or the first address if all are private.
 * @param hops the entries of X-Forwarded-For, and then the peer if it is known.
 */
export function lastPublicHop(hops: readonly string[]): string {
  const index = hops.findLastIndex((hop) => !isPrivate(hop));
  const hop = hops[Math.max(index, 0)] ?? "";

  // A proxy may write "unknown" for its client. That proxy then counts, because earlier entries may be forged.
  const isAddress = parseAddress(bareAddress(hop)) !== undefined;
  return isAddress ? hop : (hops[index + 1] ?? hop);
}

/**
 * Returns the client's IP address from the X-Forwarded-For of a trusted peer. A number of proxies includes that peer:
 * with 2 and the header "forged,client,proxy", the result is "client". If the header is too short, or has only
 * proxies, the result is its first entry. Do not call it for 0 proxies: then no peer is trusted.
 */
export function forwardedAddress(forwardedFor: string, proxies: TrustedProxies): string {
  const hops = forwardedFor.split(",");
  const client =
    typeof proxies === "number"
      ? hops.at(-proxies)
      : hops.findLast((hop) => !isProxy(hop, proxies));
  return client ?? hops[0]!;
}

/** Whether X-Forwarded-For lacks the client, so that a trusted proxy counts as the caller. */
export function lacksClient(forwardedFor: string, proxies: TrustedProxies): boolean {
  const hops = forwardedFor === "" ? [] : forwardedFor.split(",");
  if (typeof proxies === "number") return hops.length < proxies;
  return hops.every((hop) => isProxy(hop, proxies));
}

export function proxyDeniedMessage(address: string): string {
  return (
    `The trusted proxy ${address} was denied as a caller, so its clients may share one limit. Trust only proxies, ` +
    "and make each send X-Forwarded-For. In nginx: proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for;"
  );
}

/** The parsed ranges of each list of proxies, because every request needs them. */
const rangesByList = new WeakMap<readonly string[], AddressRanges<true>>();

/** Whether an address, in the notation of a socket or a proxy, is in one of the ranges. */
export function isProxy(address: string, proxies: readonly string[]): boolean {
  let ranges = rangesByList.get(proxies);
  if (ranges === undefined) {
    ranges = new AddressRanges();
    for (const range of proxies) ranges.set(range, true);
    rangesByList.set(proxies, ranges);
  }

  // Of the IPv6 forms that contain an IPv4 address, only "::ffff:a.b.c.d" may match an IPv4 range. In the others, the
  // user of a tunnel may choose that address.
  const unmapped = bareAddress(address).replace(/^::ffff:(?=\d+\.)/i, "");
  return ranges.find(asRange(unmapped)) ?? false;
}

/** Adds "/128" to a single IPv6 address. It is then taken as it is, and never as the IPv4 address inside it. */
function asRange(text: string): string {
  return text.includes(":") && !text.includes("/") ? `${text}/128` : text;
}
