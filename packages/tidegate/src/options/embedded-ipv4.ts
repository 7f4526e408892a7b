// Some IPv6 addresses contain the IPv4 address of their client, as behind a translator or in a tunnel. Such a client
// must be counted by that address, or it would have many keys or share one with others.

import { highByte, type IpAddress, isIpv4, lowByte } from "./ip-address.ts";

type Ipv6 = readonly [number, number, number, number, number, number, number, number];

/** Returns the IPv4 address of the client if an IPv6 address contains it; or else the address itself. */
export function unwrapIpv4(address: IpAddress): IpAddress {
  if (isIpv4(address)) return address;
  // The groups are named as in a:b:c:d:e:f:g:h.
  const [a, b, c, d, e, f, g, h] = address as Ipv6;

  // 6to4, 2002:c000:201::/48: a site with one IPv4 address has 65,536 networks of 64 bits.
  if (a === 0x2002) return [b, c];
  // Teredo, 2001::/32: all clients of a server share 64 bits. Their own address is at the end, inverted.
  if (a === 0x2001 && b === 0) return [g ^ 0xffff, h ^ 0xffff];

  const isNat64 = a === 0x64 && b === 0xff9b;
  if (isNat64 && c === 1) return unwrapLocalNat64(address as Ipv6);
  if (isNat64 && (c | d | e | f) === 0) return [g, h]; // 64:ff9b::192.0.2.1

  if ((a | b | c | d) !== 0) return address;
  const isMapped = e === 0 && f === 0xffff; // ::ffff:192.0.2.1, an IPv4 client of an IPv6 socket
  const isTranslated = e === 0xffff && f === 0; // ::ffff:0:192.0.2.1, RFC 2765
  const isCompatible = e === 0 && f === 0 && g !== 0; // ::192.0.2.1, deprecated; ::1 is not one
  return isMapped || isTranslated || isCompatible ? [g, h] : address;
}

/**
 * 64:ff9b:1::/48 (RFC 8215) is for translators with a prefix of their own: 48, 56, 64 or 96 bits, and then the IPv4
 * address around an empty byte (RFC 6052). The zeros after it show the length. For 192.0.2.33, which is c0 00 02 21:
 *
 *   length  d     e     f     g     h
 *   48      c000  0002  2100  0000  0000
 *   56      ..c0  0000  0221  0000  0000
 *   64      ....  00c0  0002  2100  0000
 *   96      ....  00..  ....  c000  0221
 */
function unwrapLocalNat64([, , , d, e, f, g, h]: Ipv6): IpAddress {
  const is48 = (lowByte(f) | g | h) === 0;
  if (is48) return [d, toGroup(lowByte(e), highByte(f))];

  const is56 = (g | h) === 0;
  if (is56) return [toGroup(lowByte(d), lowByte(e)), f];

  const is64 = (lowByte(g) | h) === 0;
  if (is64) return [toGroup(lowByte(e), highByte(f)), toGroup(lowByte(f), highByte(g))];

  return [g, h];
}

function toGroup(high: number, low: number): number {
  return (high << 8) | low;
}
