// Parses and checks keys that are IP addresses or ranges, such as "10.0.0.0/8".

import { unwrapIpv4 } from "./embedded-ipv4.ts";
import { formatAddress, type IpAddress, isIpv4, keepPrefix, parseAddress } from "./ip-address.ts";
import { optionError } from "./options.ts";
import type { FieldName } from "./problem.ts";

/** An IpAddress is a list of groups with this many bits. */
export const GROUP_BITS = 16;

/** The addresses that share the first `length` bits. A single address has all its bits. */
export interface Range {
  readonly address: IpAddress;
  readonly length: number;
}

/** Notations of ranges that are not supported: "10.0/16", "10.0.0.0/255.0.0.0" and "10.0.0.0-10.0.0.255". */
const OTHER_NOTATION = /^\d+(\.\d+){1,3}\/[\d.]+$|^\d+(\.\d+){3} ?- ?\d+(\.\d+){3}$/;

/** Parses "10.1.2.3" or "2001:db8::/32"; undefined for any other key. */
export function parseRange(key: string): Range | undefined {
  const slash = key.indexOf("/");
  const address = parseAddress(slash === -1 ? key : key.slice(0, slash));
  if (address === undefined) return undefined;

  if (slash === -1) {
    const client = unwrapIpv4(address);
    return { address: client, length: client.length * GROUP_BITS };
  }
  const length = key.slice(slash + 1);
  return /^\d{1,3}$/.test(length) ? { address, length: Number(length) } : undefined;
}

/** Returns one string for all notations of an address or a range, and any other key as it is. */
export function canonicalKey(key: string): string {
  const range = parseRange(key);
  return range === undefined ? key : `${formatAddress(range.address)}/${range.length}`;
}

/** Whether a key is an IP address or a range. It may still be one that rejectMalformedRange() throws for. */
export function isAddressRange(key: string): boolean {
  return parseRange(key) !== undefined;
}

/** Whether a key is written like a range of several clients, validly or not. An IPv6 client has a whole prefix. */
export function looksLikeWideRange(key: string, ipv6Prefix = 64): boolean {
  const range = key.includes("/") ? parseRange(key) : undefined;
  if (range === undefined) return OTHER_NOTATION.test(key);
  return isIpv4(range.address) || range.length < ipv6Prefix;
}

/**
 * Checks a key that looks like an address or a range. Any other key passes.
 * @throws TidegateError INVALID_OPTION with the right spelling, if it would match no client, or not the intended ones.
 */
export function rejectMalformedRange(field: FieldName, key: string): void {
  const range = parseRange(key);
  if (range === undefined && !OTHER_NOTATION.test(key)) return;
  if (range === undefined || range.length > GROUP_BITS * range.address.length) {
    throw optionError(field, 'an IP range such as "10.0.0.0/8" or "2001:db8::/32"', key);
  }

  const { address, length } = range;
  const first = keepPrefix(address, length);
  const last = keepPrefix(address, length, 0xffff);

  // unwrapIpv4() returns its argument, unless that has an IPv4 address inside, as "::ffff:10.0.0.1" has.
  const hasOnlyWrappedIpv4 = unwrapIpv4(first) !== first && unwrapIpv4(last) !== last;
  if (hasOnlyWrappedIpv4) {
    const reason = "because clients in this IPv6 range are counted by their IPv4 address";
    throw optionError(field, `an IPv4 address or range such as "10.0.0.0/8", ${reason}`, key);
  }

  const hasBitsAfterPrefix = first.some((group, index) => group !== address[index]);
  if (hasBitsAfterPrefix) {
    throw optionError(field, `"${formatAddress(first)}/${length}", the start of the range`, key);
  }

  const isBareIpv6 = address.length === 8 && !key.includes("/");
  if (isBareIpv6) {
    const network = `"${formatAddress(keepPrefix(address, 64))}/64", because IPv6 clients are counted by /64`;
    const single = `"${formatAddress(address)}/128" if your keys are single addresses`;
    throw optionError(field, `${network}, or ${single}`, key);
  }
}
