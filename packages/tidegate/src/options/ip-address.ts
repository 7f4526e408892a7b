// Parses and formats IP addresses without node:net, which some JavaScript runtimes lack.

/** Groups of 16 bits: two for IPv4, eight for IPv6. */
export type IpAddress = readonly number[];

const DOT = 46;
const ZERO = 48;
const NINE = 57;
const COLON = 58;
const LOWER_A = 97;
const LOWER_F = 102;
/** Setting this bit turns an ASCII letter into lower case. */
const LOWER_CASE_BIT = 32;
/** The position of "::" in an address that has none. */
const NO_GAP = -1;
const NO_DIGIT = -1;
const IPV6_GROUPS = 8;

export function isIpv4(address: IpAddress): boolean {
  return address.length === 2;
}

/**
 * Parses an address in any notation of RFC 4291; undefined if it is invalid. A port or a zone id makes it invalid. It
 * runs in each check of a policy with IP ranges, so it reads characters: regular expressions took several times as
 * long.
 */
export function parseAddress(text: string): IpAddress | undefined {
  const groups = [0, 0, 0, 0, 0, 0, 0, 0];
  let groupCount = 0;
  /** The number of groups before "::", which stands for groups of zeros. */
  let gapStart = NO_GAP;
  let at = 0;

  // Each turn reads a separator and the group after it: "2001", ":db8", "::1".
  do {
    // The first group needs no separator.
    const isDoubleColon = text.charCodeAt(at) === COLON && text.charCodeAt(at + 1) === COLON;
    if (isDoubleColon && gapStart === NO_GAP) {
      gapStart = groupCount;
      at += 2;
      if (at === text.length) break;
    } else if (groupCount > 0) {
      if (text.charCodeAt(at) !== COLON) return undefined;
      at += 1;
    }

    const start = at;
    let group = 0;
    for (let digit = hexDigit(text, at); digit !== NO_DIGIT; digit = hexDigit(text, at)) {
      group = group * 16 + digit;
      at += 1;
    }

    // A dot shows that they were the start of an IPv4 address: the whole text, or the last two groups of IPv6.
    if (text.charCodeAt(at) === DOT) {
      const ipv4 = parseIpv4(text, start);
      if (start === 0 || ipv4 === undefined) return ipv4;
      groups[groupCount] = ipv4[0];
      groups[groupCount + 1] = ipv4[1];
      groupCount += 2;
      break;
    }

    const digits = at - start;
    if (digits === 0 || digits > 4 || groupCount === IPV6_GROUPS) return undefined;
    groups[groupCount] = group;
    groupCount += 1;
  } while (at < text.length);

  if (gapStart === NO_GAP) return groupCount === IPV6_GROUPS ? groups : undefined;
  return groupCount < IPV6_GROUPS ? fillGap(groups, gapStart, groupCount) : undefined;
}

/** Moves the groups after "::" to the end, and puts zeros in their place: "1:2::3" becomes 1, 2, 0, 0, 0, 0, 0, 3. */
function fillGap(groups: number[], gapStart: number, groupCount: number): IpAddress {
  const gapEnd = gapStart + IPV6_GROUPS - groupCount;
  return groups.copyWithin(gapEnd, gapStart, groupCount).fill(0, gapStart, gapEnd);
}

/** Returns the value of a hexadecimal digit; NO_DIGIT for any other character, and at the end. */
function hexDigit(text: string, at: number): number {
  const code = text.charCodeAt(at);
  if (code >= ZERO && code <= NINE) return code - ZERO;

  const letter = code | LOWER_CASE_BIT;
  return letter >= LOWER_A && letter <= LOWER_F ? letter - LOWER_A + 10 : NO_DIGIT;
}

/** Parses the text from `start` on. Numbers have no leading zeros, because some programs read those as octal. */
function parseIpv4(text: string, start: number): readonly [number, number] | undefined {
  const octets = [0, 0, 0, 0];
  let index = 0;
  let digits = 0;

  for (let at = start; at < text.length; at += 1) {
    const code = text.charCodeAt(at);
    if (code === DOT && digits > 0 && index < 3) {
      index += 1;
      digits = 0;
      continue;
    }
    if (code < ZERO || code > NINE) return undefined;

    const octet = octets[index]! * 10 + (code - ZERO);
    const hasLeadingZero = digits > 0 && octet < 10;
    if (octet > 255 || hasLeadingZero) return undefined;
    octets[index] = octet;
    digits += 1;
  }

  if (index !== 3 || digits === 0) return undefined;
  return [octets[0]! * 256 + octets[1]!, octets[2]! * 256 + octets[3]!];
}

/** Formats an address; IPv6 as in RFC 5952, which is also the text of a host in a URL. */
export function formatAddress(address: IpAddress): string {
  if (isIpv4(address)) {
    return address.map((group) => `${highByte(group)}.${lowByte(group)}`).join(".");
  }

  const groups = address.map((group) => group.toString(16));
  return new URL(`http://[${groups.join(":")}]`).hostname.slice(1, -1);
}

/** Keeps the first `length` bits, and sets the others to 0, or to 1 if `rest` is 0xffff. */
export function keepPrefix(address: IpAddress, length: number, rest: 0 | 0xffff = 0): IpAddress {
  return address.map((group, index) => {
    const keptBits = Math.min(16, Math.max(0, length - index * 16));
    const restMask = 0xffff >> keptBits;
    return (group & ~restMask) | (rest & restMask);
  });
}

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

const highByte = (group: number) => group >> 8;
const lowByte = (group: number) => group & 255;
const toGroup = (high: number, low: number) => (high << 8) | low;
