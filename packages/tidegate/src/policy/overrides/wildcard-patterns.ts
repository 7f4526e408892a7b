// An index of patterns with one `*`, such as "vip-*" or "*@example.com".
//
// A lookup does not try every pattern. Patterns are grouped by their shape: the lengths of the prefix before the `*`
// and of the suffix after it. "vip-*" and "bot-*" both have the shape (4, 0). For each shape, a lookup hashes that many
// characters at both ends of the key, and looks the hash up. So its time depends only on the number of shapes.

import { hashEnds, hashFor } from "./end-hashes.ts";

interface Pattern<Entry> {
  readonly prefix: string;
  readonly suffix: string;
  readonly entry: Entry;
}

/** All patterns whose prefix and suffix have these lengths. At most one of them matches a key. */
interface Shape<Entry> {
  readonly prefixLength: number;
  readonly suffixLength: number;
  /** By the hash of prefix and suffix. A list has several patterns only if their hashes collide. */
  readonly patterns: Map<number, Pattern<Entry>[]>;
}

export class WildcardPatterns<Entry> {
  /** Most specific first. */
  readonly #shapes: Shape<Entry>[] = [];
  #maxPrefixLength = 0;
  #maxSuffixLength = 0;

  /** Returns the entry of the most specific pattern that matches a key, among those that `accepts` returns true for. */
  find(key: string, accepts?: (entry: Entry) => boolean): Entry | undefined {
    if (this.#shapes.length === 0) return undefined;

    // `accepts` may look up other keys, which overwrites the buffer of hashEnds(). So each search hashes again.
    let match = this.#findFromShape(0, key);
    while (match !== undefined && accepts !== undefined && !accepts(match.entry)) {
      const shapeIndex = this.#indexOfShape(match.prefix.length, match.suffix.length);
      match = this.#findFromShape(shapeIndex + 1, key);
    }
    return match?.entry;
  }

  /** Sets the entry of a pattern; undefined deletes it. */
  set(pattern: string, entry: Entry | undefined): void {
    const [prefix = "", suffix = ""] = pattern.split("*");
    const shape = this.#getOrCreateShape(prefix.length, suffix.length);

    // Look the pattern up by the shortest key that it matches.
    const shortestKey = prefix + suffix;
    const hash = hashFor(shape, hashEnds(shortestKey, prefix.length, suffix.length));
    const candidates = shape.patterns.get(hash) ?? [];

    const old = findMatch(candidates, shortestKey);
    if (old !== undefined) candidates.splice(candidates.indexOf(old), 1);
    if (entry !== undefined) candidates.push({ prefix, suffix, entry });

    if (candidates.length > 0) {
      shape.patterns.set(hash, candidates);
    } else {
      shape.patterns.delete(hash);
    }
    if (shape.patterns.size === 0) this.#shapes.splice(this.#shapes.indexOf(shape), 1);
  }

  /** Returns the first pattern that matches a key, among the shapes from this index on. */
  #findFromShape(firstIndex: number, key: string): Pattern<Entry> | undefined {
    const ends = hashEnds(key, this.#maxPrefixLength, this.#maxSuffixLength);
    for (let index = firstIndex; index < this.#shapes.length; index += 1) {
      // The `*` may be empty, but the prefix and the suffix must not overlap.
      const shape = this.#shapes[index]!;
      if (shape.prefixLength + shape.suffixLength > key.length) continue;

      const candidates = shape.patterns.get(hashFor(shape, ends));
      const match = candidates && findMatch(candidates, key);
      if (match !== undefined) return match;
    }
    return undefined;
  }

  #indexOfShape(prefixLength: number, suffixLength: number): number {
    return this.#shapes.findIndex(
      (shape) => shape.prefixLength === prefixLength && shape.suffixLength === suffixLength,
    );
  }

  #getOrCreateShape(prefixLength: number, suffixLength: number): Shape<Entry> {
    const known = this.#shapes[this.#indexOfShape(prefixLength, suffixLength)];
    if (known !== undefined) return known;

    const shape = { prefixLength, suffixLength, patterns: new Map<number, Pattern<Entry>[]>() };
    this.#shapes.push(shape);
    this.#shapes.sort(bySpecificity);
    this.#maxPrefixLength = Math.max(this.#maxPrefixLength, prefixLength);
    this.#maxSuffixLength = Math.max(this.#maxSuffixLength, suffixLength);
    return shape;
  }
}

/** More literal characters come first, and then the longer prefix. */
function bySpecificity(a: Shape<unknown>, b: Shape<unknown>): number {
  const byLength = b.prefixLength + b.suffixLength - (a.prefixLength + a.suffixLength);
  return byLength !== 0 ? byLength : b.prefixLength - a.prefixLength;
}

function findMatch<Entry>(
  patterns: readonly Pattern<Entry>[],
  key: string,
): Pattern<Entry> | undefined {
  return patterns.find(({ prefix, suffix }) => key.startsWith(prefix) && key.endsWith(suffix));
}
