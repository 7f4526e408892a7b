// Converts a YAML tree to plain data. With aliases, a small file can stand for a huge or endless tree. So each key and
// value is paid for from a budget, as if every alias were written out.

import { describeProblem } from "tidegate/internal/options";
import type { Path } from "./parse.ts";
import type { YamlSource } from "./yaml-source.ts";
import { type NodeId, ROOT, type YamlEntries, type YamlTree } from "./yaml-tree.ts";

/** Enough for 32 levels of Envoy's descriptors, each with a map and a list. */
const MAX_DEPTH = 72;
const MERGE_KEY = "<<";

export interface ConversionOptions {
  /** The most keys and values, with every alias written out. */
  readonly maxValues: number;
  /** Whether the map at a path is read as Envoy's tools do: with merge keys, and without keys that have no value. */
  readonly isLenient?: (path: Path) => boolean;
}

export class YamlConverter {
  /** The entries of each lenient map, including the inherited ones. */
  readonly mergedEntries = new Map<NodeId, YamlEntries>();
  readonly #source: YamlSource;
  readonly #tree: YamlTree;
  readonly #options: ConversionOptions;
  /** The data of each anchor and its cost, by the node, its depth and its leniency. */
  readonly #anchored = new Map<string, { readonly data: unknown; readonly cost: number }>();
  /** Negative once the file has turned out to be too large or too deep. */
  #budget: number;

  constructor(source: YamlSource, tree: YamlTree, options: ConversionOptions) {
    this.#source = source;
    this.#tree = tree;
    this.#options = options;
    this.#budget = options.maxValues;
  }

  /** Returns the data, or undefined if it is too large. Reports problems to the source. Call it once. */
  convertRoot(): unknown {
    const data = this.#convert(ROOT, []);
    return this.#budget < 0 ? undefined : data;
  }

  /** The aliases of an anchor share its data. So they take no time, however much they stand for. */
  #convert(node: NodeId, path: Path): unknown {
    if (!this.#tree.hasAnchor(node)) return this.#build(node, path);

    const id = `${node} ${path.length} ${this.#options.isLenient?.(path)}`;
    const known = this.#anchored.get(id);
    if (known !== undefined) {
      const isPaid = this.#pay(known.cost, node, path);
      return isPaid ? known.data : null;
    }

    const budgetBefore = this.#budget;
    const data = this.#build(node, path);
    this.#anchored.set(id, { data, cost: budgetBefore - this.#budget });
    return data;
  }

  #build(node: NodeId, path: Path): unknown {
    const isPaid = this.#pay(1, node, path);
    if (!isPaid) return null;

    const scalar = this.#tree.readScalar(node);
    if (scalar !== undefined) return scalar;

    if (this.#tree.isList(node)) {
      const items = this.#tree.listEntries(node);
      return Array.from(items, ([index, { value }]) => this.#convert(value, [...path, index]));
    }
    const entries = this.#collectMapEntries(node, path);
    return Object.fromEntries(
      Array.from(entries, ([name, { value }]) => [name, this.#convert(value, [...path, name])]),
    );
  }

  #collectMapEntries(map: NodeId, path: Path): YamlEntries {
    const written = this.#listWrittenEntries(map, path);
    const isPaid = this.#pay(written.size, map, path);
    if (!isPaid) return new Map();

    const merge = written.get(MERGE_KEY);
    written.delete(MERGE_KEY);
    if (!this.#options.isLenient?.(path)) {
      if (merge) {
        this.#report(
          merge.key,
          "<< is a merge key, which YAML 1.2 does not have: write the keys out",
        );
      }
      return written;
    }

    const inherited = merge ? this.#collectInherited(merge.value, path) : [];
    const merged = new Map([...inherited, ...written]);
    for (const [name, { value }] of merged) {
      if (this.#tree.readScalar(value) === null) merged.delete(name);
    }
    this.mergedEntries.set(map, merged);
    return merged;
  }

  #listWrittenEntries(map: NodeId, path: Path): YamlEntries {
    return this.#tree.listEntries(map, (key, repeated) => {
      if (repeated === undefined) {
        this.#report(key, "a key must be a string, and not a map, a list or an alias");
        return;
      }
      const { line } = this.#source.positionAt(this.#tree.offsetOf(repeated.first));
      const wrong = `is written twice, first in line ${line}`;
      this.#report(key, describeProblem({ path: [...path, repeated.name], wrong }));
    });
  }

  /** @param bases the value of a merge key: a map, or a list of maps in which the earlier ones win. */
  #collectInherited(bases: NodeId, path: Path): YamlEntries {
    const maps = this.#tree.isList(bases)
      ? Array.from(this.#tree.listEntries(bases).values(), ({ value }) => value).reverse()
      : [bases];

    const inherited: YamlEntries = new Map();
    for (const map of maps) {
      if (!this.#tree.isMap(map)) {
        this.#report(map, "<< must be followed by a map, or a list of maps");
        continue;
      }
      // Converting the base pays for it, and resolves its own merge key.
      this.#convert(map, [...path, MERGE_KEY]);
      for (const [name, entry] of this.mergedEntries.get(map) ?? []) inherited.set(name, entry);
    }
    return inherited;
  }

  /** Returns false if the file is too large or too deep. Only the first such node is reported. */
  #pay(cost: number, node: NodeId, path: Path): boolean {
    if (this.#budget < 0) return false;

    this.#budget = path.length > MAX_DEPTH ? -1 : this.#budget - cost;
    if (this.#budget >= 0) return true;

    const bounds = `${MAX_DEPTH} levels and ${this.#options.maxValues} keys and values`;
    this.#report(node, `the file must have at most ${bounds}: check its aliases`);
    return false;
  }

  #report(node: NodeId, message: string): void {
    this.#source.report(this.#tree.offsetOf(node), message);
  }
}
