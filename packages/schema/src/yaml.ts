// The entry point "tidegate-schema/yaml": reads a YAML file as plain data, and finds the line and column of each path.
// It collects all problems, and throws none.

import { EVENT_ID, type Event } from "js-yaml";
import { describeProblem } from "tidegate/internal/options";
import type { FileProblem, Position } from "./file-problem.ts";
import type { Path, SchemaProblem } from "./parse.ts";
import { decodeText, HAS_INVALID_BYTES, hasInvalidBytes, REPLACEMENT } from "./text.ts";
import { type ConversionOptions, convertTree } from "./yaml-converter.ts";
import { findNoBreakSpace, HAS_NO_BREAK_SPACE, isPlain, readEvents } from "./yaml-events.ts";
import { readFirstDocument } from "./yaml-first-document.ts";
import { YamlSource } from "./yaml-source.ts";
import { DOCUMENT, type NodeId, ROOT, type YamlEntries, YamlTree } from "./yaml-tree.ts";

const DEFAULT_MAX_BYTES = 2 ** 20;
/**
 * YAML 1.1 has these besides CR and LF. But text that was pasted into a comment or a string may have them too, so they
 * count only in front of a key, a comment, an empty line or the punctuation of a list or a map.
 */
const FURTHER_LINE_BREAKS =
  /[\u0085\u2028\u2029](?= *(?:\w+:\s|[-#,\]}\r\n\u0085\u2028\u2029]|$))/g;

export interface YamlOptions extends ConversionOptions {
  /** The content that an empty file lacks, for its message, such as "`domain`". */
  readonly requiredContent: string;
  /** The largest size of the file. Default: 1 MiB. */
  readonly maxBytes?: number;
}

/**
 * A parsed file: YAML 1.2, with one document. If its root is lenient, the whole file is read as Envoy's tools do: it
 * may have tags, repeated keys, another version of YAML, and further documents, which are ignored.
 */
export class YamlFile {
  /** The content, for `parse`. Aliases share the data of their anchor. Undefined if the file is not valid YAML. */
  readonly data: unknown;
  /** Problems of the YAML itself, such as its syntax or a key that is written twice. */
  readonly problems: FileProblem[];
  /** The parts of a lenient file that are ignored. */
  readonly warnings: FileProblem[];
  readonly #source: YamlSource;
  readonly #tree: YamlTree | undefined;
  /** The entries of the maps that may inherit some by a merge key. The tree has only the written ones. */
  readonly #mergedEntries: ReadonlyMap<NodeId, YamlEntries> = new Map();
  /** A cache for findPosition(). */
  readonly #entriesByNode = new Map<NodeId, YamlEntries>();

  /** @param name of the file, for its positions. */
  constructor(name: string, bytes: Uint8Array, options: YamlOptions) {
    this.#source = decode(name, bytes, options);
    // The steps below report their problems to the source, which adds them to this array.
    this.problems = this.#source.problems;
    this.warnings = this.#source.warnings;

    const isDecoded = this.#source.problems.length === 0;
    this.#tree = isDecoded ? parseTree(this.#source, bytes, options) : undefined;
    if (this.#tree === undefined) return;

    const { data, mergedEntries } = convertTree(this.#source, this.#tree, options);
    this.data = data;
    this.#mergedEntries = mergedEntries;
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
    const tree = this.#tree;
    if (tree === undefined) return this.#source.positionAt(0);

    let parent = ROOT;
    let found = ROOT;
    for (const name of path) {
      const entry = this.#getEntries(tree, parent).get(name);
      if (entry === undefined) break;
      found = atKey ? entry.key : entry.value;
      parent = entry.value;
    }
    return this.#source.positionAt(tree.offsetOf(found));
  }

  #getEntries(tree: YamlTree, node: NodeId): YamlEntries {
    const entries =
      this.#entriesByNode.get(node) ?? this.#mergedEntries.get(node) ?? tree.listEntries(node);
    this.#entriesByNode.set(node, entries);
    return entries;
  }
}

/**
 * Returns the data of all documents, for a file that only wraps ours, such as a manifest of Kubernetes. Only its syntax
 * is checked.
 */
export function readYamlDocuments(
  name: string,
  bytes: Uint8Array,
  options: YamlOptions,
): { documents: unknown[]; problems: FileProblem[] } {
  const source = new YamlSource(name, decodeText(bytes));
  const events = readEvents(source, true);
  if (events === undefined) return { documents: [], problems: source.problems };

  const tree = new YamlTree(source, events, { isLenient: true });
  const documents = tree.listRoots().map((root) => convertTree(source, tree, options, root).data);
  return { documents, problems: source.problems };
}

/** The result has a problem if the file is too large. */
function decode(name: string, bytes: Uint8Array, options: YamlOptions): YamlSource {
  const { maxBytes = DEFAULT_MAX_BYTES } = options;
  if (bytes.length <= maxBytes) {
    const text = decodeText(bytes);
    return new YamlSource(
      name,
      options.isLenient?.([]) ? text.replace(FURTHER_LINE_BREAKS, "\n") : text,
    );
  }

  const unread = new YamlSource(name, "");
  unread.report(0, `the file must have ${maxBytes} bytes at most, got ${bytes.length}`);
  return unread;
}

/** Returns undefined, after a report, unless the source is a single valid document. */
function parseTree(
  source: YamlSource,
  bytes: Uint8Array,
  options: YamlOptions,
): YamlTree | undefined {
  const isLenient = options.isLenient?.([]) ?? false;
  const events = isLenient ? readFirstDocument(source) : readEvents(source, false);
  if (events === undefined) return undefined;

  const document = events[DOCUMENT];
  if (document?.type !== EVENT_ID.DOCUMENT) {
    source.report(0, `the file is empty: write at least ${options.requiredContent}`);
    return undefined;
  }

  const tree = new YamlTree(source, events, { isLenient });
  if (hasInvalidBytes(bytes, source.text)) reportInvalidBytes(source, events);
  reportNoBreakSpace(source, events, isLenient);
  reportSecondDocument(source, tree);

  for (const directive of isLenient ? [] : document.directives) {
    if (directive.kind !== "yaml" || directive.version === "1.2") continue;
    source.report(0, `the file must be YAML 1.2, got %YAML ${directive.version}: remove that line`);
  }
  return source.problems.length === 0 ? tree : undefined;
}

/** In a comment, they do no harm. */
function reportInvalidBytes(source: YamlSource, events: readonly Event[]): void {
  const offset = searchScalars(source, events, (text) => text.indexOf(REPLACEMENT));
  if (offset !== undefined) source.report(offset, `the line ${HAS_INVALID_BYTES}`);
}

/** Outside quotes, it would become an invisible part of a key. */
function reportNoBreakSpace(
  source: YamlSource,
  events: readonly Event[],
  isLenient: boolean,
): void {
  const offset = searchScalars(source, events.filter(isPlain), findNoBreakSpace);
  if (offset === undefined) return;
  if (isLenient) source.warn(offset, HAS_NO_BREAK_SPACE);
  else source.report(offset, HAS_NO_BREAK_SPACE);
}

/** Returns the offset in the source of the first finding. `search` returns an index in a scalar, or -1. */
function searchScalars(
  source: YamlSource,
  events: readonly Event[],
  search: (text: string) => number,
): number | undefined {
  for (const event of events) {
    if (event.type !== EVENT_ID.SCALAR) continue;
    const index = search(source.text.slice(event.valueStart, event.valueEnd));
    if (index >= 0) return event.valueStart + index;
  }
  return undefined;
}

/** A final `---` begins an empty document, which does not count. */
function reportSecondDocument(source: YamlSource, tree: YamlTree): void {
  const [, ...laterRoots] = tree.listRoots();
  const root = laterRoots.find((node) => tree.readScalar(node) !== null);
  if (root === undefined) return;

  const separator = source.text.lastIndexOf("---", tree.offsetOf(root));
  source.report(separator, "the file must contain a single YAML document: remove `---`");
}
