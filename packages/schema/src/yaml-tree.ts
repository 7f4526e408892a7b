// Treats the events of js-yaml's parser as a tree. The events are a flat list: one for each scalar or alias, and for
// each document, map or list an opening one, then its content, then a POP. The keys and values of a map alternate.
// Building a tree of objects from them would double the memory for a large file.
//
//   text     a: [1]
//   events   0 DOCUMENT, 1 MAPPING, 2 "a", 3 SEQUENCE, 4 "1", 5 POP, 6 POP, 7 POP
//   The list is the node 3, and its end is 6.

import { CORE_SCHEMA, EVENT_ID, type Event, getScalarValue, SCALAR_STYLE } from "js-yaml";
import { adviseOnDuration, redactText } from "tidegate/internal/options";
import { decodeText } from "./text.ts";
import { Unquoted } from "./values.ts";
import { findOffset, NO_OFFSET } from "./yaml-offsets.ts";
import type { YamlSource } from "./yaml-source.ts";

/** The index of a node's first event. */
export type NodeId = number;

/** An entry of a map or a list. The item of a list is its own key. If the value is an alias, this is its target. */
export interface YamlEntry {
  readonly key: NodeId;
  readonly value: NodeId;
}

/** By the name of the key, or by the index in a list. */
export type YamlEntries = Map<string | number, YamlEntry>;

export type NamedEntry = readonly [name: string, entry: YamlEntry];

/** A key of a map that gives no entry. */
export type SkippedKey =
  | { readonly reason: "not-a-string"; readonly key: NodeId }
  | {
      readonly reason: "repeated";
      readonly key: NodeId;
      readonly name: string;
      readonly first: NodeId;
    };

export const DOCUMENT: NodeId = 0;
export const ROOT: NodeId = 1;

/** Other tags make a scalar a string. */
const TAGS_OF_PLAIN_VALUES = ["!!int", "!!float", "!!bool", "!!null"];

export class YamlTree {
  /** Whether any tag is allowed, and the last of several equal keys wins. */
  readonly isLenient: boolean;
  readonly #source: YamlSource;
  readonly #events: readonly Event[];
  /** For each node, the index of the first event after its content. */
  readonly #ends: Int32Array;
  readonly #aliasTargets = new Map<NodeId, NodeId>();

  /** Reports unsupported tags and undefined aliases to `source`. */
  constructor(source: YamlSource, events: readonly Event[], { isLenient }: { isLenient: boolean }) {
    this.isLenient = isLenient;
    this.#source = source;
    this.#events = events;
    this.#ends = findEnds(events);

    const anchors = new Map<string, NodeId>();
    for (const [node, event] of events.entries()) {
      this.#checkTag(event);
      if (!hasAnchorName(event)) continue;

      const name = source.text.slice(event.anchorStart, event.anchorEnd);
      if (event.type === EVENT_ID.ALIAS) this.#linkAlias(node, name, anchors.get(name));
      else anchors.set(name, node);
    }
  }

  /** Returns the root of each document. */
  listRoots(): NodeId[] {
    const roots: NodeId[] = [];
    for (
      let document = DOCUMENT;
      document < this.#events.length;
      document = this.#endOf(document)
    ) {
      roots.push(document + 1);
    }
    return roots;
  }

  isMap(node: NodeId): boolean {
    return this.#events[node]?.type === EVENT_ID.MAPPING;
  }

  isList(node: NodeId): boolean {
    return this.#events[node]?.type === EVENT_ID.SEQUENCE;
  }

  /** Whether aliases can refer to a node. */
  hasAnchor(node: NodeId): boolean {
    return hasAnchorName(this.#events[node]!);
  }

  /** Returns undefined if the node is not a scalar. */
  readScalar(node: NodeId): string | Unquoted | null | undefined {
    const event = this.#events[node];
    if (event?.type !== EVENT_ID.SCALAR) return undefined;

    const text = getScalarValue(this.#source.text, event);
    if (!this.isLenient && adviseOnDuration(text) !== undefined) return new Unquoted(text, text);

    const tag = this.#readTag(event);
    if (tag === "!!binary") return decodeText(Buffer.from(text, "base64"));

    const isString =
      tag === undefined ? event.style !== SCALAR_STYLE.PLAIN : !TAGS_OF_PLAIN_VALUES.includes(tag);
    if (isString) return text;

    const { value } = CORE_SCHEMA.resolveImplicitScalarTag(text);
    return value === null || typeof value === "string" ? value : new Unquoted(value, text);
  }

  /** Returns the entries of a map or a list. A scalar has none. */
  listEntries(node: NodeId): YamlEntries {
    if (this.isMap(node)) return this.readMap(node).entries;

    const entries: YamlEntries = new Map();
    for (const item of this.#listChildren(node)) {
      entries.set(entries.size, { key: item, value: this.#resolveAlias(item) });
    }
    return entries;
  }

  /**
   * Returns the entries of a map, and the keys that it has skipped. In a lenient tree, `written` has all entries in the
   * order of the text, including the repeated ones.
   */
  readMap(map: NodeId): { entries: YamlEntries; skipped: SkippedKey[]; written: NamedEntry[] } {
    const entries: YamlEntries = new Map();
    const skipped: SkippedKey[] = [];
    const written: NamedEntry[] = [];

    const keys = this.#listChildren(map).filter((_, position) => position % 2 === 0);
    for (const key of keys) {
      const name = this.#readKey(key);
      if (name === undefined) {
        skipped.push({ reason: "not-a-string", key });
        continue;
      }

      const earlier = entries.get(name);
      if (earlier) skipped.push({ reason: "repeated", key, name, first: earlier.key });
      if (earlier && !this.isLenient) continue;

      const entry = { key, value: this.#resolveAlias(this.#endOf(key)) };
      entries.set(name, entry);
      if (this.isLenient) written.push([name, entry]);
    }
    return { entries, skipped, written };
  }

  /** Each child begins at the end of the one before it. */
  #listChildren(node: NodeId): NodeId[] {
    const children: NodeId[] = [];
    const closingEvent = this.#endOf(node) - 1;
    for (let child = node + 1; child < closingEvent; child = this.#endOf(child))
      children.push(child);
    return children;
  }

  #resolveAlias(node: NodeId): NodeId {
    return this.#aliasTargets.get(node) ?? node;
  }

  /** Returns the offset of a node in the text. */
  offsetOf(node: NodeId): number {
    return findOffset(this.#source.text, this.#events, node);
  }

  #endOf(node: NodeId): number {
    return this.#ends[node] ?? this.#events.length;
  }

  #readKey(node: NodeId): string | undefined {
    const event = this.#events[this.isLenient ? this.#resolveAlias(node) : node];
    return event?.type === EVENT_ID.SCALAR ? getScalarValue(this.#source.text, event) : undefined;
  }

  #readTag(event: Event): string | undefined {
    if (!("tagStart" in event) || event.tagStart === NO_OFFSET) return undefined;
    return this.#source.text.slice(event.tagStart, event.tagEnd);
  }

  #checkTag(event: Event): void {
    if (!("tagStart" in event)) return;

    const tag = this.#readTag(event);
    if (tag === undefined || tag === "!!str" || this.isLenient) return;
    this.#source.report(
      event.tagStart,
      `tags such as ! and !! are not supported: ${redactText(tag)}`,
    );
  }

  #linkAlias(alias: NodeId, name: string, target: NodeId | undefined): void {
    if (target === undefined) {
      const message = redactText(`*${name} is undefined: there is no &${name} above it`);
      this.#source.report(this.offsetOf(alias), message);
    } else {
      this.#aliasTargets.set(alias, target);
    }
  }
}

function findEnds(events: readonly Event[]): Int32Array {
  const ends = Int32Array.from(events, (_, node) => node + 1);
  const open: NodeId[] = [];
  for (const [index, { type }] of events.entries()) {
    if (type === EVENT_ID.POP) ends[open.pop()!] = index + 1;
    else if (type !== EVENT_ID.SCALAR && type !== EVENT_ID.ALIAS) open.push(index);
  }
  return ends;
}

/** True for an anchored node (`&name`), and also for an alias (`*name`). */
function hasAnchorName(event: Event): event is Extract<Event, { anchorStart: number }> {
  return "anchorStart" in event && event.anchorStart !== NO_OFFSET;
}
