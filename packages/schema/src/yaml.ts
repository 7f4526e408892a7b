// The entry point "tidegate-schema/yaml": reads a YAML file as plain data, and finds the line and column of each path.
// It collects all problems, and throws none.

import { isUtf8 } from "node:buffer";
import { EVENT_ID, type Event, parseEvents, YAMLException } from "js-yaml";
import { describeProblem, redactText } from "tidegate/internal/options";
import type { FileProblem, Position } from "./file-problem.ts";
import type { Path, SchemaProblem } from "./parse.ts";
import { type ConversionOptions, convertTree } from "./yaml-converter.ts";
import { YamlSource } from "./yaml-source.ts";
import { DOCUMENT, type NodeId, ROOT, type YamlEntries, YamlTree } from "./yaml-tree.ts";

const DEFAULT_MAX_BYTES = 2 ** 20;
const UTF16_BYTE_ORDER_MARKS = [0xfffe, 0xfeff];

export interface YamlOptions extends ConversionOptions {
  /** The content that an empty file lacks, for its message, such as "`domain`". */
  readonly requiredContent: string;
  /** The largest size of the file. Default: 1 MiB. */
  readonly maxBytes?: number;
}

/** A parsed file: YAML 1.2 in UTF-8, with one document. */
export class YamlFile {
  /** The content, for `parse`. Aliases share the data of their anchor. Undefined if the file is not valid YAML. */
  readonly data: unknown;
  /** Problems of the YAML itself, such as its syntax or a key that is written twice. */
  readonly problems: FileProblem[];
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

    const isDecoded = this.#source.problems.length === 0;
    this.#tree = isDecoded ? parseTree(this.#source, options) : undefined;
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

/** The result has a problem if the file is too large, or is not in UTF-8. */
function decode(name: string, bytes: Uint8Array, options: YamlOptions): YamlSource {
  const { maxBytes = DEFAULT_MAX_BYTES } = options;
  if (bytes.length > maxBytes) {
    const unread = new YamlSource(name, "");
    unread.report(0, `the file must have ${maxBytes} bytes at most, got ${bytes.length}`);
    return unread;
  }

  const source = new YamlSource(name, new TextDecoder().decode(bytes));
  if (!isUtf8(bytes)) {
    const [first = 0, second = 0] = bytes;
    const isUtf16 = UTF16_BYTE_ORDER_MARKS.includes(256 * first + second);
    const finding = isUtf16 ? "is UTF-16" : "has bytes that are not";
    const firstInvalid = source.text.indexOf("\ufffd");
    source.report(firstInvalid, `the file must be in UTF-8, but ${finding}: save it as UTF-8`);
  }
  return source;
}

/** Returns undefined, after a report, unless the source is a single valid document. */
function parseTree(source: YamlSource, { requiredContent }: YamlOptions): YamlTree | undefined {
  let events: readonly Event[];
  try {
    events = parseEvents(source.text, {});
  } catch (error) {
    if (!(error instanceof YAMLException)) throw error;
    source.report(error.mark?.position ?? 0, describeSyntaxError(error.reason));
    return undefined;
  }

  const document = events[DOCUMENT];
  if (document?.type !== EVENT_ID.DOCUMENT) {
    source.report(0, `the file is empty: write at least ${requiredContent}`);
    return undefined;
  }

  const tree = new YamlTree(source, events);
  for (const directive of document.directives) {
    if (directive.kind !== "yaml" || directive.version === "1.2") continue;
    source.report(0, `the file must be YAML 1.2, got %YAML ${directive.version}: remove that line`);
  }

  const secondRoot = tree.findSecondRoot();
  if (secondRoot !== undefined) {
    // Point at the separator before the second document. An empty one has no offset, so search from the end.
    const offset = tree.offsetOf(secondRoot);
    const searchFrom = offset === 0 ? source.text.length : offset;
    const lineBreak = source.text.lastIndexOf("\n---", searchFrom);
    source.report(lineBreak + 1, "the file must contain a single YAML document: remove `---`");
  }
  return source.problems.length === 0 ? tree : undefined;
}

/** Turns the reason of js-yaml into a message with a remedy. */
function describeSyntaxError(reason: string): string {
  if (reason.startsWith("tab char")) return "YAML cannot be indented with tabs: use spaces";
  if (reason.startsWith("nesting")) return "the file is nested too deeply";
  if (reason === "deficient indentation") {
    return "not valid YAML: close the bracket or quote before this line, or indent the line";
  }

  const remedy = reason.startsWith("bad indentation")
    ? ': check the spaces, and quote a string that has ": " or starts with @'
    : "";
  return `not valid YAML: ${redactText(reason)}${remedy}`;
}
