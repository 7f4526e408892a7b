// Finds the entry of the smallest address range that contains a key, such as "10.0.0.0/8" for "10.1.2.3".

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

/** A node of a binary tree. The path to it is the bits that all addresses below it share. */
class Node<Entry> {
  entry: Entry | undefined = undefined;
  /** The nodes for the next bit. */
  zero: Node<Entry> | undefined = undefined;
  one: Node<Entry> | undefined = undefined;
}

export class AddressRanges<Entry> {
  readonly #ipv4 = new Node<Entry>();
  readonly #ipv6 = new Node<Entry>();
  #isEmpty = true;

  /** Returns false if the range was added before. */
  add(range: string, entry: Entry): boolean {
    const { address, length } = parseRange(range)!;
    let node = address.length === 2 ? this.#ipv4 : this.#ipv6;
    for (let index = 0; index < length; index += 1) {
      const branch = isSet(address, index) ? "one" : "zero";
      node[branch] ??= new Node();
      node = node[branch];
    }
    if (node.entry !== undefined) return false;
    node.entry = entry;
    this.#isEmpty = false;
    return true;
  }

  delete(range: string): void {
    const { address, length } = parseRange(range)!;
    /** Returns undefined for a node that has become empty. */
    const prune = (node: Node<Entry> | undefined, index: number): Node<Entry> | undefined => {
      if (node === undefined) return undefined;
      const branch = isSet(address, index) ? "one" : "zero";
      if (index === length) node.entry = undefined;
      else node[branch] = prune(node[branch], index + 1);
      return (node.entry ?? node.one ?? node.zero) === undefined ? undefined : node;
    };
    prune(address.length === 2 ? this.#ipv4 : this.#ipv6, 0);
  }

  /** Returns the entry of the smallest range, among those that `accepts` returns true for. */
  find(key: string, accepts?: (entry: Entry) => boolean): Entry | undefined {
    const range = this.#isEmpty ? undefined : parseRange(key);
    if (range === undefined) return undefined;
    const { address, length } = range;
    let found: Entry | undefined;
    let node: Node<Entry> | undefined = address.length === 2 ? this.#ipv4 : this.#ipv6;
    for (let index = 0; node !== undefined && index <= length; index += 1) {
      const { entry } = node;
      if (entry !== undefined && (accepts === undefined || accepts(entry))) found = entry;
      node = isSet(address, index) ? node.one : node.zero;
    }
    return found;
  }
}

function isSet(address: IpAddress, bit: number): boolean {
  return (address[bit >> 4]! & (0x8000 >> (bit & 15))) !== 0;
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

/** Returns one text for all notations of an address or a range, and any other key as it is. */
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
    throw optionError(field, 'an address range such as "10.0.0.0/8" or "2001:db8::/32"', key);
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
