// The entry point "tidegate-schema/yaml": reads a YAML file as plain data, and finds the line and column of each path.
// It collects all problems, and throws none.

import { isUtf8 } from "node:buffer";
import {
  CORE_SCHEMA,
  EVENT_ID,
  type Event,
  getScalarValue,
  parseEvents,
  SCALAR_STYLE,
  YAMLException,
} from "js-yaml";
import { describeProblem, redactText } from "tidegate/internal/options";
import { countUpTo } from "tidegate/internal/platform";
import type { FileProblem, Position } from "./file-problem.ts";
import type { Path, SchemaProblem } from "./parse.ts";
import { Unquoted } from "./values.ts";

/** Enough for 32 levels of Envoy's descriptors, each with a map and a list. */
const MAX_DEPTH = 72;

export interface YamlOptions {
  /** The content that an empty file lacks, for its message, such as "`domain`". */
  readonly requiredContent: string;
  /** The largest size of the file. Default: 1 MiB. */
  readonly maxBytes?: number;
  /** The most values, with every alias written out. Aliases can make a small file fill the memory. */
  readonly maxValues: number;
  /** Whether the map at a path is read as Envoy's tools do: with merge keys, and without keys that have no value. */
  readonly isLenient?: (path: Path) => boolean;
}

/** The index of a value's first event. A tree of objects would double the memory for a large file. */
type NodeId = number;

/** The key and the value of an entry. The item of a list is its own key. */
type Nodes = { readonly key: NodeId; readonly value: NodeId };

/** A parsed file: YAML 1.2 in UTF-8, with one document. */
export class YamlFile {
  /** The content, for `parse`; aliases share their part of it. Undefined if the file cannot be read as YAML. */
  readonly data: unknown;
  /** Problems of the YAML itself, such as its syntax or a key that is written twice. */
  readonly problems: FileProblem[] = [];
  readonly #name: string;
  readonly #options: YamlOptions;
  #text = "";
  #events: readonly Event[] = [];
  /** For each node, the event after it and its content. */
  #next = new Int32Array();
  #lineStarts: number[] | undefined;
  readonly #targets = new Map<NodeId, NodeId>();
  /** The entries of lenient maps, and of the maps and lists on the way to a problem. */
  readonly #entries = new Map<NodeId, ReadonlyMap<string | number, Nodes>>();
  /** The data of each anchor, by its depth and mode, with the number of its keys and values. */
  readonly #anchored = new Map<string, { readonly data: unknown; readonly count: number }>();
  #root: NodeId | undefined;
  #valuesLeft: number;

  /** @param name of the file, for its positions. */
  constructor(name: string, bytes: Uint8Array, options: YamlOptions) {
    this.#name = name;
    this.#options = options;
    this.#valuesLeft = options.maxValues;
    this.#root = this.#decode(bytes) ? this.#parse() : undefined;
    const data = this.#root === undefined ? undefined : this.#convert(this.#root, []);
    this.data = this.#valuesLeft < 0 ? undefined : data;
  }

  /** Returns a problem of `data` with its message, and with the position of `at`. */
  locate(problem: SchemaProblem, at = problem.path): FileProblem {
    const { path, atKey, repeats } = problem;
    const first = repeats ? `, first in line ${this.findPosition(repeats).line}` : "";
    const message = describeProblem(path.length > 0 ? problem : { ...problem, path: ["the file"] });
    return { message: message + first, position: this.findPosition(at, atKey) };
  }

  /** Returns the position of the value at a path, or of its key. If the file lacks it, that of its nearest parent. */
  findPosition(path: Path, atKey = false): Position {
    let parent = this.#root;
    let found = this.#root;
    for (const key of path) {
      if (parent === undefined) break;
      if (!this.#entries.has(parent)) this.#entries.set(parent, this.#ownEntries(parent));
      const nodes = this.#entries.get(parent)!.get(key);
      if (nodes !== undefined) found = atKey ? nodes.key : nodes.value;
      parent = nodes?.value;
    }
    return this.#positionAt(this.#offsetOf(found));
  }

  #decode(bytes: Uint8Array): boolean | undefined {
    const { maxBytes = 2 ** 20 } = this.#options;
    if (bytes.length > maxBytes)
      return this.#addAt(0, `the file must have ${maxBytes} bytes at most, got ${bytes.length}`);
    this.#text = new TextDecoder().decode(bytes);
    if (isUtf8(bytes)) return true;
    const mark = 256 * bytes[0]! + bytes[1]!;
    const is = mark === 0xfffe || mark === 0xfeff ? "is UTF-16" : "has bytes that are not";
    return this.#addAt(
      this.#text.indexOf("\ufffd"),
      `the file must be in UTF-8, but ${is}: save it as UTF-8`,
    );
  }

  #parse(): NodeId | undefined {
    try {
      this.#events = parseEvents(this.#text, {});
    } catch (error) {
      if (!(error instanceof YAMLException)) throw error;
      return this.#addAt(error.mark?.position ?? 0, describeSyntax(error.reason));
    }
    this.#link();
    const [document] = this.#events;
    for (const directive of document?.type === EVENT_ID.DOCUMENT ? document.directives : [])
      if (directive.kind === "yaml" && directive.version !== "1.2")
        this.#addAt(
          0,
          `the file must be YAML 1.2, got %YAML ${directive.version}: remove that line`,
        );
    if (this.#next[0]! < this.#events.length) {
      const second = this.#text.lastIndexOf(
        "\n---",
        this.#offsetOf(this.#next[0]! + 1) || undefined,
      );
      this.#addAt(second + 1, "the file must contain a single YAML document: remove `---`");
    }
    if (this.problems.length > 0) return undefined;
    return document
      ? 1
      : this.#addAt(0, `the file is empty: write at least ${this.#options.requiredContent}`);
  }

  /** Finds the end of each node and the target of each alias, and reports tags. */
  #link(): void {
    this.#next = Int32Array.from(this.#events, (_, node) => node + 1);
    const open: NodeId[] = [];
    const anchors = new Map<string, NodeId>();
    for (const [node, event] of this.#events.entries()) {
      if (event.type === EVENT_ID.POP) this.#next[open.pop()!] = node + 1;
      else if (event.type !== EVENT_ID.SCALAR && event.type !== EVENT_ID.ALIAS) open.push(node);
      if ("tagStart" in event && event.tagStart >= 0) {
        const tag = this.#text.slice(event.tagStart, event.tagEnd);
        if (tag !== "!!str")
          this.#addAt(
            event.tagStart,
            `tags such as ! and !! are not supported: ${redactText(tag)}`,
          );
      }
      if (!hasAnchor(event)) continue;
      const name = this.#text.slice(event.anchorStart, event.anchorEnd);
      if (event.type !== EVENT_ID.ALIAS) anchors.set(name, node);
      else if (anchors.has(name)) this.#targets.set(node, anchors.get(name)!);
      else this.#add(node, redactText(`*${name} is undefined: there is no &${name} above it`));
    }
  }

  /** The aliases of an anchor share its data. So counting them takes no time, however much they stand for. */
  #convert(node: NodeId, path: Path): unknown {
    if (!hasAnchor(this.#events[node]!)) return this.#build(node, path);
    const id = `${node} ${path.length} ${this.#options.isLenient?.(path)}`;
    const known = this.#anchored.get(id);
    if (known) return this.#spend(node, path.length, known.count) ? known.data : null;
    const before = this.#valuesLeft;
    const data = this.#build(node, path);
    this.#anchored.set(id, { data, count: before - this.#valuesLeft });
    return data;
  }

  #build(node: NodeId, path: Path): unknown {
    if (!this.#spend(node, path.length)) return null;
    const { type } = this.#events[node]!;
    if (type === EVENT_ID.SCALAR) return this.#parseScalar(node);
    const convert = (name: string | number, { value }: Nodes) =>
      this.#convert(value, [...path, name]);
    if (type === EVENT_ID.SEQUENCE)
      return Array.from(this.#ownEntries(node), (entry) => convert(...entry));
    return Object.fromEntries(
      Array.from(this.#collectEntries(node, path), (entry) => [entry[0], convert(...entry)]),
    );
  }

  /** Returns undefined for a map or a list. */
  #parseScalar(node: NodeId): string | Unquoted | null | undefined {
    const event = this.#events[node]!;
    if (event.type !== EVENT_ID.SCALAR) return undefined;
    const source = getScalarValue(this.#text, event);
    if (event.style !== SCALAR_STYLE.PLAIN || event.tagStart >= 0) return source;
    const { value } = CORE_SCHEMA.resolveImplicitScalarTag(source);
    return value === null || typeof value === "string" ? value : new Unquoted(value, source);
  }

  /** Returns the entries of a map, with those that its merge key adds. */
  #collectEntries(map: NodeId, path: Path): ReadonlyMap<string | number, Nodes> {
    const ownEntries = this.#ownEntries(map, (key, name, first) => {
      if (name === undefined)
        return this.#add(key, "a key must be a string, and not a map, a list or an alias");
      const wrong = `is written twice, first in line ${this.#positionAt(this.#offsetOf(first)).line}`;
      this.#add(key, describeProblem({ path: [...path, name], wrong }));
    });
    if (!this.#spend(map, path.length, ownEntries.size)) return new Map();
    const merge = ownEntries.get("<<");
    ownEntries.delete("<<");
    if (this.#options.isLenient?.(path) !== true) {
      if (merge)
        this.#add(merge.key, "<< is a merge key, which YAML 1.2 does not have: write the keys out");
      return ownEntries;
    }
    const isList = merge && this.#events[merge.value]!.type === EVENT_ID.SEQUENCE;
    const bases = isList
      ? [...this.#ownEntries(merge.value).values()].reverse()
      : merge
        ? [merge]
        : [];
    const inherited = bases.flatMap(({ value }) => {
      if (this.#events[value]!.type !== EVENT_ID.MAPPING)
        return this.#add(value, "<< must be followed by a map, or a list of maps") ?? [];
      this.#convert(value, [...path, "<<"]);
      return [...(this.#entries.get(value) ?? [])];
    });
    const all = [...new Map([...inherited, ...ownEntries])];
    this.#entries.set(
      map,
      new Map(all.filter(([, { value }]) => this.#parseScalar(value) !== null)),
    );
    return this.#entries.get(map)!;
  }

  /**
   * Returns the entries of a map or a list, and follows aliases. `skipped` gets keys that are repeated or not strings.
   */
  #ownEntries(
    node: NodeId,
    skipped?: (key: NodeId, name?: string, first?: NodeId) => void,
  ): Map<string | number, Nodes> {
    const ownEntries = new Map<string | number, Nodes>();
    const isMap = this.#events[node]!.type === EVENT_ID.MAPPING;
    for (let key = node + 1; key < this.#next[node]! - 1; ) {
      const value = isMap ? this.#next[key]! : key;
      const event = this.#events[key]!;
      const name = !isMap
        ? ownEntries.size
        : event.type === EVENT_ID.SCALAR
          ? getScalarValue(this.#text, event)
          : undefined;
      if (name === undefined || ownEntries.has(name))
        skipped?.(key, name as string, ownEntries.get(name!)?.key);
      else ownEntries.set(name, { key, value: this.#targets.get(value) ?? value });
      key = this.#next[value]!;
    }
    return ownEntries;
  }

  /** Counts values. Returns false if the file has too many, or is too deep. */
  #spend(node: NodeId, depth: number, count = 1): boolean {
    if (this.#valuesLeft < 0) return false;
    this.#valuesLeft = depth > MAX_DEPTH ? -1 : this.#valuesLeft - count;
    if (this.#valuesLeft >= 0) return true;
    const bounds = `${MAX_DEPTH} levels and ${this.#options.maxValues} keys and values`;
    this.#add(node, `the file must have at most ${bounds}: check its aliases`);
    return false;
  }

  #offsetOf(node = 0): number {
    const event = this.#events[node];
    if (event?.type === EVENT_ID.ALIAS) return event.anchorStart - 1;
    if (event?.type !== EVENT_ID.SCALAR) return event && "start" in event ? event.start : 0;
    if (event.valueStart >= 0) return event.valueStart - Number(QUOTED.includes(event.style));
    // An empty value has no position. It stands behind the colon of its key, or else at the node before it.
    let before = node;
    while (before > 0 && endOf(this.#events[before]!) < 0) before -= 1;
    const end = Math.max(0, endOf(this.#events[before]!));
    const colon = /^["']?: */.exec(this.#text.slice(end, end + 9));
    return colon ? end + colon[0].length : this.#offsetOf(before);
  }

  #positionAt(offset: number): Position {
    this.#lineStarts ??= [0, ...Array.from(this.#text.matchAll(/\n/g), ({ index }) => index + 1)];
    const line = countUpTo(this.#lineStarts, Math.max(offset, 0));
    return { file: this.#name, line, column: offset - this.#lineStarts[line - 1]! + 1 };
  }

  #add(node: NodeId, message: string): undefined {
    this.#addAt(this.#offsetOf(node), message);
  }

  #addAt(offset: number, message: string): undefined {
    this.problems.push({ message, position: this.#positionAt(offset) });
  }
}

const QUOTED: readonly number[] = [SCALAR_STYLE.SINGLE_QUOTED, SCALAR_STYLE.DOUBLE_QUOTED];

function endOf(event: Event): number {
  return "valueEnd" in event ? event.valueEnd : "start" in event ? event.start : -1;
}

/** True also for an alias. */
function hasAnchor(event: Event): event is Extract<Event, { anchorStart: number }> {
  return "anchorStart" in event && event.anchorStart >= 0;
}

function describeSyntax(reason: string): string {
  if (reason.startsWith("tab char")) return "YAML cannot be indented with tabs: use spaces";
  if (reason.startsWith("nesting")) return "the file is nested too deeply";
  if (reason === "deficient indentation")
    return "not valid YAML: close the bracket or quote before this line, or indent the line";
  const remedy = reason.startsWith("bad indentation")
    ? ': check the spaces, and quote a string that has ": " or starts with @'
    : "";
  return `not valid YAML: ${redactText(reason)}${remedy}`;
}
