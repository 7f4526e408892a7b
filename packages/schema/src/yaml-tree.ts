// Treats the events of js-yaml's parser as a tree. The events are a flat list: one for each scalar or alias, and for
// each document, map or list an opening one, then its content, then a POP. The keys and values of a map alternate.
// Building a tree of objects from them would double the memory for a large file.
//
//   text     a: [1]
//   events   0 DOCUMENT, 1 MAPPING, 2 "a", 3 SEQUENCE, 4 "1", 5 POP, 6 POP, 7 POP
//   The list is the node 3, and its end is 6.

import { CORE_SCHEMA, EVENT_ID, type Event, getScalarValue, SCALAR_STYLE } from "js-yaml";
import { redactText } from "tidegate/internal/options";
import { Unquoted } from "./values.ts";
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

export const DOCUMENT: NodeId = 0;
export const ROOT: NodeId = 1;

/** js-yaml's offset for something that is not in the text, such as an empty value or a missing tag. */
const NO_OFFSET = -1;

/** The end of a key: perhaps a closing quote, then a colon and spaces. It is searched in a few characters only. */
const KEY_END = /^["']?: */;
const MAX_KEY_END_LENGTH = 9;

export class YamlTree {
  readonly #source: YamlSource;
  readonly #events: readonly Event[];
  /** For each node, the index of the first event after its content. */
  readonly #ends: Int32Array;
  readonly #aliasTargets = new Map<NodeId, NodeId>();

  /** Reports unsupported tags and undefined aliases to `source`. */
  constructor(source: YamlSource, events: readonly Event[]) {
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

  /** Returns the root of the second document, if the file has one. */
  findSecondRoot(): NodeId | undefined {
    const secondDocument = this.#endOf(DOCUMENT);
    return secondDocument < this.#events.length ? secondDocument + 1 : undefined;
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
    const isTaggedAsString = event.tagStart !== NO_OFFSET;
    if (event.style !== SCALAR_STYLE.PLAIN || isTaggedAsString) return text;

    const { value } = CORE_SCHEMA.resolveImplicitScalarTag(text);
    return value === null || typeof value === "string" ? value : new Unquoted(value, text);
  }

  /**
   * Returns the entries of a map or a list. It skips keys that are repeated or are not strings.
   * @param onSkipped receives such a key; for a repeated one also its name and its first occurrence.
   */
  listEntries(
    node: NodeId,
    onSkipped?: (key: NodeId, repeated?: { name: string | number; first: NodeId }) => void,
  ): YamlEntries {
    const entries: YamlEntries = new Map();
    const isMap = this.isMap(node);
    const closingEvent = this.#endOf(node) - 1;

    let key = node + 1;
    while (key < closingEvent) {
      // In a map, the value follows the content of its key.
      const value = isMap ? this.#endOf(key) : key;
      const name = isMap ? this.#readKey(key) : entries.size;
      if (name === undefined) {
        onSkipped?.(key);
      } else if (entries.has(name)) {
        onSkipped?.(key, { name, first: entries.get(name)!.key });
      } else {
        entries.set(name, { key, value: this.#aliasTargets.get(value) ?? value });
      }
      key = this.#endOf(value);
    }
    return entries;
  }

  /** Returns the offset of a node in the text, including the star of an alias and the opening quote of a string. */
  offsetOf(node: NodeId): number {
    const event = this.#events[node];
    if (event === undefined) return 0;
    if (event.type === EVENT_ID.ALIAS) return event.anchorStart - 1;
    if (event.type !== EVENT_ID.SCALAR) return "start" in event ? event.start : 0;
    if (event.valueStart === NO_OFFSET) return this.#offsetOfEmptyValue(node);

    const isQuoted =
      event.style === SCALAR_STYLE.SINGLE_QUOTED || event.style === SCALAR_STYLE.DOUBLE_QUOTED;
    return isQuoted ? event.valueStart - 1 : event.valueStart;
  }

  /** An empty value has no offset of its own. It stands behind the colon of its key, or else at the node before it. */
  #offsetOfEmptyValue(node: NodeId): number {
    let before = node;
    while (before > 0 && lastOffsetOf(this.#events[before]!) === NO_OFFSET) before -= 1;

    const offset = Math.max(0, lastOffsetOf(this.#events[before]!));
    const keyEnd = KEY_END.exec(this.#source.text.slice(offset, offset + MAX_KEY_END_LENGTH));
    return keyEnd ? offset + keyEnd[0].length : this.offsetOf(before);
  }

  #endOf(node: NodeId): number {
    return this.#ends[node] ?? this.#events.length;
  }

  #readKey(node: NodeId): string | undefined {
    const event = this.#events[node];
    return event?.type === EVENT_ID.SCALAR ? getScalarValue(this.#source.text, event) : undefined;
  }

  #checkTag(event: Event): void {
    if (!("tagStart" in event) || event.tagStart === NO_OFFSET) return;

    const tag = this.#source.text.slice(event.tagStart, event.tagEnd);
    if (tag === "!!str") return;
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

/** Returns the end of a scalar or the start of a map or list. */
function lastOffsetOf(event: Event): number {
  if ("valueEnd" in event) return event.valueEnd;
  return "start" in event ? event.start : NO_OFFSET;
}

/** True for an anchored node (`&name`), and also for an alias (`*name`). */
function hasAnchorName(event: Event): event is Extract<Event, { anchorStart: number }> {
  return "anchorStart" in event && event.anchorStart !== NO_OFFSET;
}
