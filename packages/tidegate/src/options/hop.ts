// A hop is one address on the way of a request: the peer of the connection, or an entry of a header such as
// X-Forwarded-For. It is parsed once, and the search for proxies and the client's key both use the result.

import type { AddressRanges } from "./address-ranges.ts";
import { type IpAddress, parseAddress } from "./ip-address.ts";

export interface Hop {
  /** As the socket or the proxy has written it, such as " [2001:db8::1]:443". It may be any text. */
  readonly address: string;
  /** The same without spaces, brackets, port and zone id. "::ffff:192.0.2.1" becomes "192.0.2.1". */
  readonly host: string;
  /** Undefined if the host is no IP address. */
  readonly ip: IpAddress | undefined;
}

export function parseHop(address: string): Hop {
  // Nearly all addresses have nothing else to remove. Looking for it would double the time.
  const trimmed = withoutMappedPrefix(address.trim());
  const ip = parseAddress(trimmed);
  if (ip !== undefined) return { address, host: trimmed, ip };

  const host = withoutMappedPrefix(bareAddress(address));
  return { address, host, ip: parseAddress(host) };
}

/** Returns the entry of the smallest range that contains a hop. */
export function findRangeOf<Entry>(
  { host, ip }: Hop,
  ranges: AddressRanges<Entry>,
): Entry | undefined {
  // Of the IPv6 forms that contain an IPv4 address, only "::ffff:a.b.c.d" may match an IPv4 range. In the others, the
  // user of a tunnel may choose that address, so they are not unwrapped. A host that is no address may be a range.
  return ip === undefined ? ranges.find(host) : ranges.findAddress(ip);
}

/** Returns the entries of X-Forwarded-For. It takes at most half the time of split(). */
export function splitHops(forwardedFor: string): string[] {
  let end = forwardedFor.indexOf(",");
  if (end === -1) return [forwardedFor];

  const hops = [];
  let start = 0;
  for (; end !== -1; end = forwardedFor.indexOf(",", start)) {
    hops.push(forwardedFor.slice(start, end));
    start = end + 1;
  }
  hops.push(forwardedFor.slice(start));
  return hops;
}

/** How an IPv6 socket reports an IPv4 client. */
const MAPPED_PREFIX = /^::ffff:(?=\d+\.)/i;

function withoutMappedPrefix(host: string): string {
  const isMapped = host[0] === ":" && MAPPED_PREFIX.test(host);
  return isMapped ? host.slice("::ffff:".length) : host;
}

const IN_BRACKETS = /^\[([^\]]*)\](?::\d{1,5})?$/;
const IPV4_WITH_PORT = /^(\d+\.\d+\.\d+\.\d+):\d{1,5}$/;

/** Removes ports, brackets and zone ids: "192.0.2.1:80", "[2001:db8::1]:443", "fe80::1%eth0". */
function bareAddress(address: string): string {
  const text = address.trim();
  const host = IN_BRACKETS.exec(text)?.[1] ?? IPV4_WITH_PORT.exec(text)?.[1] ?? text;

  const zoneStart = host.indexOf("%");
  return zoneStart === -1 ? host : host.slice(0, zoneStart);
}
