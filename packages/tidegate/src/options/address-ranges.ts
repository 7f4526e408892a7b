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

/** The addresses that share the first `length` bits. A single address has all its bits. */
interface Range {
  readonly address: IpAddress;
  readonly length: number;
}

/** "10.0/16", "10.0.0.0/255.0.0.0" and "10.0.0.0-10.0.0.255". */
const OTHER_NOTATION = /^\d+(\.\d+){1,3}\/[\d.]+$|^\d+(\.\d+){3} ?- ?\d+(\.\d+){3}$/;

/** A node of a binary tree: the range of all nodes below it. It has an entry or two branches, which saves memory. */
interface Node<Entry> extends Range {
  entry: Entry | undefined;
  /** By the next bit. */
  readonly below: [Node<Entry> | undefined, Node<Entry> | undefined];
}

export class AddressRanges<Entry> {
  /** By the number of groups in an address. */
  readonly #roots: (Node<Entry> | undefined)[] = [];

  /** Sets the entry of a range; undefined deletes it. */
  set(range: string, entry: Entry | undefined): void {
    const parsed = parseRange(range)!;
    const { address } = parsed;
    /** Returns the node that takes the place of `old`. */
    const visit = (old: Node<Entry> | undefined): Node<Entry> | undefined => {
      const length = sharedBits(old ?? parsed, parsed);
      const node: Node<Entry> =
        old?.length === length
          ? old
          : { address, length, entry: undefined, below: [undefined, undefined] };
      const { below } = node;
      if (old && node !== old) below[bitOf(old.address, length)] = old;
      const bit = bitOf(address, length);
      if (length < parsed.length) below[bit] = visit(below[bit]);
      else node.entry = entry;
      return node.entry !== undefined || (below[0] && below[1]) ? node : (below[0] ?? below[1]);
    };
    this.#roots[address.length] = visit(this.#roots[address.length]);
  }

  /** Returns the entry of the smallest range, among those that `accepts` returns true for. */
  find(key: string, accepts?: (entry: Entry) => boolean): Entry | undefined {
    const range = this.#roots.length === 0 ? undefined : parseRange(key);
    if (range === undefined) return undefined;
    let found: Entry | undefined;
    let node = this.#roots[range.address.length];
    while (node !== undefined && sharedBits(node, range) === node.length) {
      const { entry } = node;
      if (entry !== undefined && (accepts === undefined || accepts(entry))) found = entry;
      node = node.below[bitOf(range.address, node.length)];
    }
    return found;
  }
}

function bitOf(address: IpAddress, index: number): 0 | 1 {
  return address[index >> 4]! & (0x8000 >> (index & 15)) ? 1 : 0;
}

/** Returns the length of the smallest range that contains both. */
function sharedBits(a: Range, b: Range): number {
  let group = 0;
  while (group < 7 && a.address[group] === b.address[group]) group += 1;
  const same = 16 * group + Math.clz32(a.address[group]! ^ b.address[group]!) - 16;
  return Math.min(same, a.length, b.length);
}

/** Parses "10.1.2.3" or "2001:db8::/32"; undefined for any other key. */
function parseRange(key: string): Range | undefined {
  const slash = key.indexOf("/");
  const address = parseAddress(slash === -1 ? key : key.slice(0, slash));
  if (address === undefined) return undefined;
  if (slash === -1) {
    const client = unwrapIpv4(address);
    return { address: client, length: client.length * 16 };
  }
  const length = key.slice(slash + 1);
  return /^\d{1,3}$/.test(length) ? { address, length: Number(length) } : undefined;
}

/** Returns one string for all notations of an address or a range, and any other key as it is. */
export function canonicalKey(key: string): string {
  const range = parseRange(key);
  return range === undefined ? key : `${formatAddress(range.address)}/${range.length}`;
}

/**
 * Returns whether the key of an override is an address or a range.
 * @throws TidegateError INVALID_OPTION with the right spelling, if it would match no client, or others than it seems.
 */
export function isAddressRange(field: FieldName, key: string): boolean {
  const range = parseRange(key);
  const bits = range === undefined ? 0 : range.address.length * 16;
  if (range === undefined ? OTHER_NOTATION.test(key) : range.length > bits) {
    throw optionError(field, 'an IP range such as "10.0.0.0/8" or "2001:db8::/32"', key);
  }
  if (range === undefined) return false;
  const { address, length } = range;
  const first = keepPrefix(address, length);
  const last = keepPrefix(address, length, 0xffff);
  if (unwrapIpv4(first) !== first && unwrapIpv4(last) !== last) {
    const reason = "because clients in this IPv6 range are counted by their IPv4 address";
    throw optionError(field, `an IPv4 address or range such as "10.0.0.0/8", ${reason}`, key);
  }
  if (first.some((group, index) => group !== address[index])) {
    throw optionError(field, `"${formatAddress(first)}/${length}", the start of the range`, key);
  }
  if (bits === 128 && !key.includes("/")) {
    const network = `"${formatAddress(keepPrefix(address, 64))}/64", because IPv6 clients are counted by /64`;
    const single = `"${formatAddress(address)}/128" if your keys are single addresses`;
    throw optionError(field, `${network}, or ${single}`, key);
  }
  return true;
}
