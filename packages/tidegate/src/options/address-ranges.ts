// Finds the entry of the smallest IP range that contains a key, such as "10.0.0.0/8" for "10.1.2.3".

import { type IpAddress, isIpv4 } from "./ip-address.ts";
import { GROUP_BITS, parseRange, type Range } from "./range-notation.ts";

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
  #ipv4Root: Node<Entry> | undefined;
  #ipv6Root: Node<Entry> | undefined;

  /** Sets the entry of a range, which must be valid. Undefined deletes the entry. */
  set(text: string, entry: Entry | undefined): void {
    const range = parseRange(text)!;
    if (isIpv4(range.address)) {
      this.#ipv4Root = setEntry(this.#ipv4Root, range, entry);
    } else {
      this.#ipv6Root = setEntry(this.#ipv6Root, range, entry);
    }
  }

  /** Returns the entry of the smallest range, among those that `accepts` returns true for. */
  find(key: string, accepts?: (entry: Entry) => boolean): Entry | undefined {
    if (this.#ipv4Root === undefined && this.#ipv6Root === undefined) return undefined;
    const range = parseRange(key);
    return range && this.#findRange(range.address, range.length, accepts);
  }

  /** Like find(), for a single address. An IPv6 address matches only IPv6 ranges, whatever it contains. */
  findAddress(address: IpAddress): Entry | undefined {
    return this.#findRange(address, GROUP_BITS * address.length);
  }

  #findRange(address: IpAddress, length: number, accepts?: (entry: Entry) => boolean) {
    // Descend as long as the node contains the key. Each step leads to a smaller range, so the last match wins.
    let found: Entry | undefined;
    let node = isIpv4(address) ? this.#ipv4Root : this.#ipv6Root;
    while (
      node !== undefined &&
      node.length <= Math.min(length, sharedBits(node.address, address))
    ) {
      const { entry } = node;
      if (entry !== undefined && (accepts === undefined || accepts(entry))) found = entry;
      node = node.children[bitOf(address, node.length)];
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
  const other = node ?? range;
  const length = Math.min(sharedBits(other.address, range.address), other.length, range.length);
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
  const group = address[Math.floor(index / GROUP_BITS)]!;
  const bitsToTheRight = GROUP_BITS - 1 - (index % GROUP_BITS);
  return (group >> bitsToTheRight) & 1 ? 1 : 0;
}

/** Returns the number of leading bits that two addresses share. They must be both IPv4 or both IPv6. */
function sharedBits(a: IpAddress, b: IpAddress): number {
  const lastGroup = a.length - 1;
  let group = 0;
  while (group < lastGroup && a[group] === b[group]) group += 1;

  // XOR leaves a 1 where the groups differ. clz32() counts the zeros before it in 32 bits, but a group has only 16.
  const bitsInGroup = Math.clz32(a[group]! ^ b[group]!) - (32 - GROUP_BITS);
  return GROUP_BITS * group + bitsInGroup;
}
