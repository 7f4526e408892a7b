// Converts a YAML tree to plain data. With aliases, a small file can stand for a huge or endless tree. So each key and
// value is paid for from a budget, as if every alias were written out.
// Once the budget is exceeded, every step returns an empty value without descending, and the result is discarded.
//
// Some maps are lenient: they may inherit the entries of other maps, their bases, by a merge key (`<<: *defaults`).
// If the whole file is lenient, its entries apply in the order of the text, as in envoyproxy/ratelimit. So a merge key
// also overwrites the entries above it.

import { describeProblem } from "tidegate/internal/options";
import type { Path } from "./parse.ts";
import type { YamlSource } from "./yaml-source.ts";
import {
  type NodeId,
  ROOT,
  type SkippedKey,
  type YamlEntries,
  type YamlEntry,
  type YamlTree,
} from "./yaml-tree.ts";

/** Enough for 32 levels of Envoy's descriptors, each with a map and a list. */
export const MAX_DEPTH = 72;
const MERGE_KEY = "<<";

export interface ConversionOptions {
  /** The most keys and values, with every alias written out. */
  readonly maxValues: number;
  /** Whether the map at a path is read as Envoy's tools do: with merge keys, and without keys that have no value. */
  readonly isLenient?: (path: Path) => boolean;
  /** Whether a map at this path adds to an inherited or earlier map of the same name, instead of replacing it. */
  readonly extendsMaps?: (path: Path) => boolean;
}

/** For each name in a lenient map, its inherited and written entries in the order in which they apply. */
type Assignments = Map<string | number, YamlEntry[]>;

export interface Conversion {
  /** Undefined if the file is too large or too deep. */
  readonly data: unknown;
  /** All entries of each map that inherits some. */
  readonly mergedEntries: ReadonlyMap<NodeId, YamlEntries>;
}

/** Reports problems to the source. */
export function convertTree(
  source: YamlSource,
  tree: YamlTree,
  options: ConversionOptions,
  root = ROOT,
): Conversion {
  return new YamlConverter(source, tree, options).convertRoot(root);
}

/** The keys and values that a file may still have. */
class Budget {
  #spent = 0;
  #isExceeded = false;
  readonly #maxValues: number;
  readonly #onExceeded: (node: NodeId) => void;

  /** @param onExceeded is called once, with the first node that is too much or too deep. */
  constructor(maxValues: number, onExceeded: (node: NodeId) => void) {
    this.#maxValues = maxValues;
    this.#onExceeded = onExceeded;
  }

  get spent(): number {
    return this.#spent;
  }

  get isExceeded(): boolean {
    return this.#isExceeded;
  }

  pay(cost: number, node: NodeId, path: Path): void {
    if (this.#isExceeded) return;
    this.#spent += cost;
    this.#isExceeded = this.#spent > this.#maxValues || path.length > MAX_DEPTH;
    if (this.#isExceeded) this.#onExceeded(node);
  }
}

class YamlConverter {
  readonly #source: YamlSource;
  readonly #tree: YamlTree;
  readonly #options: ConversionOptions;
  /** The data of each anchor and its cost, by `#cacheKeyOf`. */
  readonly #anchored = new Map<string, { readonly data: unknown; readonly cost: number }>();
  readonly #mergedEntries = new Map<NodeId, YamlEntries>();
  readonly #assignmentsByMap = new Map<NodeId, Assignments>();
  readonly #keysWithWarning = new Set<NodeId>();
  readonly #budget: Budget;

  constructor(source: YamlSource, tree: YamlTree, options: ConversionOptions) {
    this.#source = source;
    this.#tree = tree;
    this.#options = options;
    this.#budget = new Budget(options.maxValues, (node) => {
      const bounds = `${MAX_DEPTH} levels and ${options.maxValues} keys and values`;
      this.#report(node, `the file must have at most ${bounds}: check its aliases`);
    });
  }

  convertRoot(root: NodeId): Conversion {
    const data = this.#convert(root, []);
    return { data: this.#budget.isExceeded ? undefined : data, mergedEntries: this.#mergedEntries };
  }

  /** The aliases of an anchor share its data. So they take no time, however much they stand for. */
  #convert(node: NodeId, path: Path): unknown {
    if (!this.#tree.hasAnchor(node)) return this.#build(node, path);

    const cacheKey = this.#cacheKeyOf(node, path);
    const known = this.#anchored.get(cacheKey);
    if (known !== undefined) {
      this.#budget.pay(known.cost, node, path);
      return this.#budget.isExceeded ? null : known.data;
    }

    const spentBefore = this.#budget.spent;
    const data = this.#build(node, path);
    this.#anchored.set(cacheKey, { data, cost: this.#budget.spent - spentBefore });
    return data;
  }

  /** The same anchor may be too deep in one place and not in another, and a lenient place reads it differently. */
  #cacheKeyOf(node: NodeId, path: Path): string {
    return `${node} ${path.length} ${this.#options.isLenient?.(path)}`;
  }

  #build(node: NodeId, path: Path): unknown {
    this.#budget.pay(1, node, path);
    if (this.#budget.isExceeded) return null;

    const scalar = this.#tree.readScalar(node);
    if (scalar !== undefined) return scalar;

    if (this.#tree.isList(node)) {
      const items = this.#tree.listEntries(node);
      return Array.from(items, ([index, { value }]) => this.#convert(value, [...path, index]));
    }
    if (this.#options.isLenient?.(path)) return this.#buildLenientMap([node], path);

    const entries = this.#rejectMergeKey(this.#readMap(node, path).entries);
    return Object.fromEntries(
      Array.from(entries, ([name, { value }]) => [name, this.#convert(value, [...path, name])]),
    );
  }

  #readMap(map: NodeId, path: Path) {
    const read = this.#tree.readMap(map);
    for (const key of read.skipped) this.#reportSkipped(key, path);

    this.#budget.pay(read.entries.size + read.skipped.length, map, path);
    return this.#budget.isExceeded ? { entries: new Map(), written: [] } : read;
  }

  #reportSkipped(skipped: SkippedKey, path: Path): void {
    if (skipped.reason === "not-a-string") {
      this.#report(skipped.key, "a key must be a string, and not a map, a list or an alias");
      return;
    }

    const { line } = this.#source.positionAt(this.#tree.offsetOf(skipped.first));
    const wrong = `is written twice, first in line ${line}`;
    const message = describeProblem({ path: [...path, skipped.name], wrong });
    if (!this.#tree.isLenient) this.#report(skipped.key, message);
    else if (skipped.name !== MERGE_KEY) this.#warn(skipped.key, `${message}; the last one counts`);
  }

  /** Returns the other entries of a map that is not lenient. */
  #rejectMergeKey(entries: YamlEntries): YamlEntries {
    const merge = entries.get(MERGE_KEY);
    if (merge === undefined) return entries;

    this.#report(merge.key, "<< is a merge key, which YAML 1.2 does not have: write the keys out");
    return new Map(withoutMergeKey(entries));
  }

  /** Builds one map from several that extend each other. It leaves out the entries without a value. */
  #buildLenientMap(maps: readonly NodeId[], path: Path): unknown {
    const assignments: Assignments = new Map();
    for (const map of maps) assignAll(assignments, this.#collectAssignments(map, path));

    const merged: YamlEntries = new Map();
    for (const [name, entries] of assignments) {
      const last = entries.at(-1)!;
      if (this.#tree.readScalar(last.value) !== null) merged.set(name, last);
    }
    // Keeping the entries of every map would take more memory than the data.
    const map = maps.at(-1)!;
    const inherits = maps.length > 1 || this.#tree.listEntries(map).has(MERGE_KEY);
    if (inherits) this.#mergedEntries.set(map, merged);

    return Object.fromEntries(
      Array.from(merged.keys(), (name) => [
        name,
        this.#convertAssigned(assignments.get(name)!, [...path, name]),
      ]),
    );
  }

  #convertAssigned(entries: readonly YamlEntry[], path: Path): unknown {
    const values = entries.map(({ value }) => value);
    const finalMaps = values.slice(values.findLastIndex((value) => !this.#tree.isMap(value)) + 1);

    const isExtended = finalMaps.length > 1 && this.#options.extendsMaps?.(path);
    return isExtended
      ? this.#buildLenientMap(finalMaps, path)
      : this.#convert(values.at(-1)!, path);
  }

  #collectAssignments(map: NodeId, path: Path): Assignments {
    const { entries, written } = this.#readMap(map, path);

    const assignments: Assignments = new Map();
    for (const [name, entry] of this.#tree.isLenient ? written : withMergeKeyFirst(entries)) {
      if (name === MERGE_KEY) assignAll(assignments, this.#collectInherited(entry.value, path));
      else assignAll(assignments, [[name, [entry]]]);
    }

    for (const [name, entry] of withoutMergeKey(entries)) {
      if (assignments.get(name)!.at(-1) === entry) continue;
      const wrong = "is overwritten by the << below it, as in envoyproxy/ratelimit";
      const message = describeProblem({ path: [...path, name], wrong, remedy: "move the << up" });
      this.#warn(entry.key, message);
    }
    const mayBeBase = this.#tree.hasAnchor(map) || path.at(-1) === MERGE_KEY;
    if (mayBeBase) this.#assignmentsByMap.set(map, assignments);
    return assignments;
  }

  /** @param bases the value of a merge key: a map, or a list of maps in which the earlier ones win. */
  #collectInherited(bases: NodeId, path: Path): Assignments {
    const maps = this.#tree.isList(bases)
      ? Array.from(this.#tree.listEntries(bases).values(), ({ value }) => value).reverse()
      : [bases];

    const inherited: Assignments = new Map();
    for (const map of maps) {
      if (this.#tree.isMap(map)) assignAll(inherited, this.#resolveBase(map, path));
      else this.#report(map, "<< must be followed by a map, or a list of maps");
    }
    return inherited;
  }

  /**
   * Returns the entries of a base, including those that it inherits itself. Converting it like any map records them in
   * `#assignmentsByMap`, and pays for them. The inheriting map converts the entries that it keeps.
   */
  #resolveBase(base: NodeId, path: Path): Assignments {
    this.#convert(base, [...path, MERGE_KEY]);
    return (this.#budget.isExceeded ? undefined : this.#assignmentsByMap.get(base)) ?? new Map();
  }

  #report(node: NodeId, message: string): void {
    this.#source.report(this.#tree.offsetOf(node), message);
  }

  /** A map is read again for each one that extends it, but its key gets only one warning. */
  #warn(key: NodeId, message: string): void {
    if (this.#keysWithWarning.has(key)) return;
    this.#keysWithWarning.add(key);
    this.#source.warn(this.#tree.offsetOf(key), message);
  }
}

function assignAll(target: Assignments, later: Iterable<[string | number, YamlEntry[]]>): void {
  for (const [name, entries] of later) {
    const assigned = target.get(name) ?? [];
    for (const entry of entries) assigned.push(entry);
    target.set(name, assigned);
  }
}

function withMergeKeyFirst(entries: YamlEntries): YamlEntries {
  const merge = entries.get(MERGE_KEY);
  return merge === undefined ? entries : new Map([[MERGE_KEY, merge], ...entries]);
}

function withoutMergeKey(entries: YamlEntries) {
  return [...entries].filter(([name]) => name !== MERGE_KEY);
}
