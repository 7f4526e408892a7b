// Finds the entry of the smallest IP range that contains a key, such as "10.0.0.0/8" for "10.1.2.3".

import {
  formatAddress,
  type IpAddress,
  keepPrefix,
  parseAddress,
  unwrapIpv4,
} from "./ip-address.ts";
import { optionError } from "./options.ts";
import type { FieldName } from "./problem.ts";

/** An IpAddress is a list of groups with this many bits. */
const GROUP_BITS = 16;

/** The addresses that share the first `length` bits. A single address has all its bits. */
interface Range {
  readonly address: IpAddress;
  readonly length: number;
}

/** Notations of ranges that are not supported: "10.0/16", "10.0.0.0/255.0.0.0" and "10.0.0.0-10.0.0.255". */
const OTHER_NOTATION = /^\d+(\.\d+){1,3}\/[\d.]+$|^\d+(\.\d+){3} ?- ?\d+(\.\d+){3}$/;

/**
 * A node of a binary radix tree. Its range contains those of all nodes below it. To save memory, a node exists only if
 * it has an entry or two children.
 */
interface Node<Entry> extends Range {
  entry: Entry | undefined;
  /** By the first bit after the node's range. */
  readonly children: [Node<Entry> | undefined, Node<Entry> | undefined];
}

export class AddressRanges<Entry> {
  /** One tree for IPv4 and one for IPv6, by the number of groups in their addresses. */
  readonly #roots: (Node<Entry> | undefined)[] = [];

  /** Sets the entry of a range, which must be valid. Undefined deletes the entry. */
  set(text: string, entry: Entry | undefined): void {
    const range = parseRange(text)!;
    const groups = range.address.length;
    this.#roots[groups] = setEntry(this.#roots[groups], range, entry);
  }

  /** Returns the entry of the smallest range, among those that `accepts` returns true for. */
  find(key: string, accepts?: (entry: Entry) => boolean): Entry | undefined {
    if (this.#roots.length === 0) return undefined;
    const range = parseRange(key);
    if (range === undefined) return undefined;

    // Descend as long as the node contains the key. Each step leads to a smaller range, so the last match wins.
    let found: Entry | undefined;
    let node = this.#roots[range.address.length];
    while (node !== undefined && sharedBits(node, range) === node.length) {
      const { entry } = node;
      if (entry !== undefined && (accepts === undefined || accepts(entry))) found = entry;
      node = node.children[bitOf(range.address, node.length)];
    }
    return found;
  }
}

/** Sets or deletes an entry in the subtree of `root`. Returns the new root of that subtree. */
function setEntry<Entry>(
  root: Node<Entry> | undefined,
  range: Range,
  entry: Entry | undefined,
): Node<Entry> | undefined {
  const node = widenToContain(root, range);

  if (node.length < range.length) {
    const bit = bitOf(range.address, node.length);
    node.children[bit] = setEntry(node.children[bit], range, entry);
  } else {
    node.entry = entry;
  }

  const [left, right] = node.children;
  const isNeeded = node.entry !== undefined || (left !== undefined && right !== undefined);
  return isNeeded ? node : (left ?? right);
}

/** Returns `node` if it contains the range. Otherwise returns a new node above it that contains both. */
function widenToContain<Entry>(node: Node<Entry> | undefined, range: Range): Node<Entry> {
  const length = sharedBits(node ?? range, range);
  if (node?.length === length) return node;

  const { address } = range;
  const parent: Node<Entry> = {
    address,
    length,
    entry: undefined,
    children: [undefined, undefined],
  };
  if (node !== undefined) parent.children[bitOf(node.address, length)] = node;
  return parent;
}

/** Returns a bit of an address, counted from the left: bit 17 is the second of the second group. */
function bitOf(address: IpAddress, index: number): 0 | 1 {
  const group = address[index >> 4]!;
  const mask = 0x8000 >> (index & 15);
  return group & mask ? 1 : 0;
}

/** Returns the number of leading bits that two ranges share. They must be both IPv4 or both IPv6. */
function sharedBits(a: Range, b: Range): number {
  const lastGroup = a.address.length - 1;
  let group = 0;
  while (group < lastGroup && a.address[group] === b.address[group]) group += 1;

  // XOR leaves a 1 where the groups differ. clz32() counts the zeros before it in 32 bits, but a group has only 16.
  const bitsInGroup = Math.clz32(a.address[group]! ^ b.address[group]!) - (32 - GROUP_BITS);
  return Math.min(GROUP_BITS * group + bitsInGroup, a.length, b.length);
}

/** Parses "10.1.2.3" or "2001:db8::/32"; undefined for any other key. */
function parseRange(key: string): Range | undefined {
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
