// The entry point "tidegate-schema/yaml": reads a YAML file as plain data, and finds the line and column of each path.
// It collects all problems, and throws none.

import { isUtf8 } from "node:buffer";
import { describeProblem } from "tidegate/validation";
import {
  isAlias,
  isMap,
  isScalar,
  isSeq,
  LineCounter,
  type Node,
  parseDocument,
  visit,
  type YAMLError,
  type YAMLMap,
} from "yaml";
import type { FileProblem, Place } from "./file-problem.ts";
import type { Path, SchemaProblem } from "./parse.ts";
import { redactText } from "./redact.ts";
import { Unquoted } from "./values.ts";

const MAX_FILE_BYTES = 1_048_576;
const MAX_SYNTAX_ERRORS = 5;
/** Enough for 32 levels of Envoy's descriptors, each with a map and a list. */
const MAX_DEPTH = 72;

/** Options of a `YamlFile`. */
export interface YamlOptions {
  /** The content that an empty file lacks, for its message, such as "`domain`". */
  readonly least: string;
  /** The most values, with every alias written out. Aliases can make a small file fill the memory. */
  readonly maxValues: number;
  /** Whether the map at a path is read as Envoy's tools do: with merge keys, and without keys that have no value. */
  readonly isLenient?: (path: Path) => boolean;
}

/** The key and the value of an entry. The item of a list is its own key. */
type Nodes = { readonly key: Node; readonly value: Node };

/** A parsed file: YAML 1.2 in UTF-8, with one document of at most 1 MiB. */
export class YamlFile {
  /** The content, for `parse`; aliases share their part of it. Undefined if the file cannot be read as YAML. */
  readonly data: unknown;
  /** Problems of the YAML itself, such as its syntax or a key that is written twice. */
  readonly problems: FileProblem[] = [];
  readonly #name: string;
  readonly #options: YamlOptions;
  readonly #lines = new LineCounter();
  readonly #targets = new Map<Node, Node>();
  /** The nodes in each map and list of `data`. */
  readonly #nodes = new Map<unknown, ReadonlyMap<string | number, Nodes>>();
  /** The data of each anchor, by its depth and mode, with the number of its keys and values. */
  readonly #anchored = new Map<string, { readonly data: unknown; readonly count: number }>();
  #root: Node | undefined;
  #valuesLeft: number;

  /** @param name of the file, for its places. */
  constructor(name: string, bytes: Uint8Array, options: YamlOptions) {
    this.#name = name;
    this.#options = options;
    this.#valuesLeft = options.maxValues;
    const text = this.#decode(bytes);
    this.#root = text === undefined ? undefined : this.#parse(text);
    const data = this.#root && this.#convert(this.#root, []);
    this.data = this.#valuesLeft < 0 ? undefined : data;
  }

  /** Returns a problem of `data` with its text, and with the place of `at`. */
  locate(problem: SchemaProblem, at = problem.path): FileProblem {
    const { path, atKey, repeats } = problem;
    const first = repeats ? `, first in line ${this.placeOf(repeats).line}` : "";
    const message = describeProblem(path.length > 0 ? problem : { ...problem, path: ["the file"] });
    return { message: message + first, place: this.placeOf(at, atKey) };
  }

  /** Returns the place of the value at a path, or of its key. If the file lacks it, that of its nearest parent. */
  placeOf(path: Path, atKey = false): Place {
    let [data, found] = [this.data, this.#root];
    for (const key of path) {
      const nodes = this.#nodes.get(data)?.get(key);
      if (nodes === undefined) break;
      found = atKey ? nodes.key : nodes.value;
      data = (data as Record<string | number, unknown>)[key];
    }
    return this.#placeAt(found);
  }

  #decode(bytes: Uint8Array): string | undefined {
    if (bytes.length > MAX_FILE_BYTES)
      return this.#add(
        0,
        `the file must have ${MAX_FILE_BYTES} bytes at most, got ${bytes.length}`,
      );
    const text = new TextDecoder().decode(bytes);
    if (isUtf8(bytes)) return text;
    const mark = 256 * bytes[0]! + bytes[1]!;
    const is = mark === 0xfffe || mark === 0xfeff ? "is UTF-16" : "has bytes that are not";
    const lines = text.split("\ufffd", 1)[0]!.split("\n");
    const place = { file: this.#name, line: lines.length, column: lines.at(-1)!.length + 1 };
    this.problems.push({
      message: `the file must be in UTF-8, but ${is}: save it as UTF-8`,
      place,
    });
    return undefined;
  }

  #parse(text: string): Node | undefined {
    const document = parseDocument(text, {
      lineCounter: this.#lines,
      prettyErrors: false,
      stringKeys: true,
      // The parser would compare every key with every other.
      uniqueKeys: false,
      resolveKnownTags: false,
      logLevel: "error",
    });
    const { explicit, version } = document.directives.yaml;
    if (explicit && version !== "1.2")
      this.#add(0, `the file must be YAML 1.2, got %YAML ${version}: leave the line out`);
    for (const fault of [...document.errors, ...document.warnings].slice(0, MAX_SYNTAX_ERRORS))
      this.#add(fault.pos[0], describeSyntax(fault));
    if (this.problems.length > 0) return undefined;
    // One pass finds the targets of all aliases. The parser would need one pass for each.
    const anchors = new Map<string, Node>();
    visit(document, {
      Alias: (_, alias) => {
        const { source } = alias;
        if (anchors.has(source)) this.#targets.set(alias, anchors.get(source)!);
        else
          this.#add(alias, redactText(`*${source} refers to nothing: no &${source} is before it`));
      },
      Value: (_, node) => {
        if (node.anchor !== undefined) anchors.set(node.anchor, node as Node);
      },
    });
    if (this.problems.length > 0) return undefined;
    const { least } = this.#options;
    return document.contents ?? this.#add(0, `the file is empty: write at least ${least}`);
  }

  /** The aliases of an anchor share its data. So counting them takes no time, however much they stand for. */
  #convert(node: Node, path: Path): unknown {
    if (node.anchor === undefined) return this.#build(node, path);
    const id = `${node.range} ${path.length} ${this.#options.isLenient?.(path)}`;
    const known = this.#anchored.get(id);
    if (known) return this.#spend(node, path.length, known.count) ? known.data : null;
    const before = this.#valuesLeft;
    const data = this.#build(node, path);
    this.#anchored.set(id, { data, count: before - this.#valuesLeft });
    return data;
  }

  #build(node: Node, path: Path): unknown {
    if (!this.#spend(node, path.length)) return null;
    if (isScalar(node)) {
      const { value, source } = node;
      return value === null || typeof value === "string" ? value : new Unquoted(value, source!);
    }
    const nodes = isSeq(node)
      ? new Map(node.items.map((item, index) => [index, this.#nodesOf(item, item)]))
      : this.#entriesOf(node as YAMLMap, path);
    const entries = Array.from<[string | number, Nodes], [string | number, unknown]>(
      nodes,
      ([name, { key, value }]) => {
        const isBare = !isSeq(node) && value === key;
        return [name, isBare ? null : this.#convert(value, [...path, name])];
      },
    );
    const data = isSeq(node) ? entries.map(([, value]) => value) : Object.fromEntries(entries);
    this.#nodes.set(data, nodes);
    return data;
  }

  /** Returns the entries of a map, with those that its merge key adds. */
  #entriesOf(map: YAMLMap, path: Path): Map<string | number, Nodes> {
    const own = new Map<string, Nodes>();
    for (const { key, value } of map.items) {
      if (!isScalar(key) || !this.#spend(key, path.length)) continue;
      const name = String(key.value);
      const first = own.get(name);
      if (first === undefined) own.set(name, this.#nodesOf(key, value));
      else {
        const wrong = `is written twice, first in line ${this.#placeAt(first.key).line}`;
        this.#add(key, describeProblem({ path: [...path, name], wrong }));
      }
    }
    const merge = own.get("<<");
    own.delete("<<");
    if (this.#options.isLenient?.(path) !== true) {
      if (merge)
        this.#add(merge.key, "<< is a merge key, which YAML 1.2 does not have: write the keys out");
      return own;
    }
    const bases = isSeq(merge?.value) ? merge.value.items.toReversed() : merge ? [merge.value] : [];
    const inherited = bases.flatMap((base) => {
      const { value } = this.#nodesOf(base, base);
      if (!isMap(value))
        return this.#add(value, "<< must be followed by a map, or a list of maps") ?? [];
      return [...(this.#nodes.get(this.#convert(value, [...path, "<<"])) ?? [])];
    });
    const hasValue = ({ key, value }: Nodes) =>
      value !== key && !(isScalar(value) && value.value === null);
    return new Map([...new Map([...inherited, ...own])].filter(([, nodes]) => hasValue(nodes)));
  }

  /** Follows an alias. A key without a value, as in `{ a }`, stands for its value. */
  #nodesOf(key: unknown, value: unknown): Nodes {
    const target = isAlias(value) ? this.#targets.get(value) : value;
    return { key: key as Node, value: (target ?? key) as Node };
  }

  /** Counts values. Returns false if the file has too many, or is too deep. */
  #spend(node: Node, depth: number, count = 1): boolean {
    if (this.#valuesLeft < 0) return false;
    this.#valuesLeft = depth > MAX_DEPTH ? -1 : this.#valuesLeft - count;
    if (this.#valuesLeft >= 0) return true;
    const bounds = `${MAX_DEPTH} levels and ${this.#options.maxValues} keys and values`;
    this.#add(node, `the file must have at most ${bounds}: check its aliases`);
    return false;
  }

  #placeAt(at: Node | number | undefined): Place {
    const { line, col } = this.#lines.linePos(typeof at === "number" ? at : (at?.range?.[0] ?? 0));
    return { file: this.#name, line: Math.max(line, 1), column: Math.max(col, 1) };
  }

  #add(at: Node | number, message: string): undefined {
    this.problems.push({ message, place: this.#placeAt(at) });
  }
}

function describeSyntax({ code, message }: YAMLError): string {
  if (code === "TAB_AS_INDENT") return "YAML is not indented with tabs: use spaces";
  if (code === "RESOURCE_EXHAUSTION") return "the file is nested too deeply";
  if (code === "MULTIPLE_DOCS") return "the file must hold one document: leave `---` out";
  if (code === "TAG_RESOLVE_FAILED")
    return `tags such as ! and !! are not supported: ${redactText(message)}`;
  return `not valid YAML: ${redactText(message)}`;
}
