// A parsed YAML file that finds the line and column of each value. It collects all problems and throws none. Values are
// converted one by one, as the schema needs them: a small file whose aliases refer to each other cannot fill the
// memory.

import { isUtf8 } from "node:buffer";
import { didYouMean, type OptionProblem } from "tidegate/validation";
import {
  type Document,
  isAlias,
  isMap,
  isScalar,
  isSeq,
  LineCounter,
  type Node,
  parseDocument,
  visit,
  type YAMLError,
} from "yaml";
import { redactText, redactValue } from "../base/redact.ts";
import type { Place, Problem } from "./problem.ts";
import { attempt, type Check, ungrouped, validateUnit } from "./validators.ts";

/** The largest file, in bytes. */
export const MAX_FILE_BYTES = 1_048_576;
const MAX_SYNTAX_ERRORS = 5;

/** Keys whose value is a duration, in policies, limits and scenarios. */
const DURATIONS = new Set([
  ...["duration", "at", "for", "loses", "every", "from", "until", "window", "ttl"],
  ...["deadline", "syncInterval", "idTtl", "blockFor", "interval", "regionInterval"],
]);

/** A value in the file, with its key and its path, such as "policies.api.limits[0].capacity". */
export interface Field {
  readonly path: string;
  readonly name: string;
  /** The key; the value itself if it has no key, as in a list. */
  readonly key: Node;
  readonly value: Node | null;
}

/** A parsed file and its problems. */
export class YamlFile {
  readonly problems: Problem[] = [];
  /** The top of the document; null if the file is empty or invalid. */
  readonly root: Node | null = null;
  readonly #name: string;
  readonly #lines = new LineCounter();
  readonly #targets = new Map<Node, Node>();
  readonly #fields = new Map<string, Field>();

  /** For error messages: the `name` of the file, and the `least` that it must have. */
  constructor(name: string, bytes: Uint8Array, least = "`policies`, as in docs/configuration.md") {
    this.#name = name;
    const text = this.#decode(bytes);
    if (text === undefined) return;
    const document = parseDocument(text, {
      lineCounter: this.#lines,
      prettyErrors: false,
      stringKeys: true,
      // readMap() reports duplicate keys, with their paths. The parser would compare every key with every other.
      uniqueKeys: false,
      resolveKnownTags: false,
      logLevel: "error",
    });
    this.#reportSyntax(document);
    if (this.problems.length > 0) return;
    this.#findTargets(document);
    if (this.problems.length > 0) return;
    this.root = document.contents;
    if (this.root === null) {
      this.#reportAt(0, `the file is empty: write at least ${least}`);
    }
  }

  /** Adds a problem at a node, or at the value of a field. The message starts with the path. */
  report(at: Node | Field, message: string): void {
    this.problems.push({ message, place: this.place(at) });
  }

  /** Adds problems that the library found. */
  reportAll(problems: readonly OptionProblem[]): void {
    for (const { field, message } of problems) {
      this.problems.push({ message: redactValue(message), place: this.placeOf(field, message) });
    }
  }

  /** Reports an unknown key. */
  reportUnknown({ key, name, path }: Field, known: readonly string[]): void {
    const right = didYouMean(name, known) ?? `known are ${known.join(", ")}`;
    const merge = "<< is a merge key, which YAML 1.2 does not have: write the keys out";
    this.report(key, name === "<<" ? merge : `unknown key ${path}; ${right}`);
  }

  /** Returns the line and column of a node, or of the value of a field. */
  place(at: Node | Field): Place {
    const node = "path" in at ? this.valueNode(at) : at;
    return this.#placeAt(node.range?.[0] ?? 0);
  }

  /** Makes `placeOf` find a field by this path, too. */
  register(path: string, field: Field): void {
    this.#fields.set(path, field);
  }

  /** Returns the place of the value at a path, or of its nearest parent. For an unknown key, it is that of the key. */
  placeOf(path: string, message = ""): Place {
    for (let known = path; known !== ""; known = parentOf(known)) {
      const field = this.#fields.get(known);
      if (field !== undefined) return this.place(message.startsWith("unknown") ? field.key : field);
    }
    return this.place(this.root!);
  }

  /**
   * Reads a map, and reports unknown and duplicate keys. A key without a value has an empty map: all its entries may be
   * comments. Reports any other value, and returns undefined for it.
   * @param known the accepted keys; undefined accepts any key.
   * @param example a valid map, for the error message.
   */
  readMap(
    field: Field,
    known: readonly string[] | undefined,
    example: string,
  ): Map<string, Field> | undefined {
    const node = this.resolve(field.value);
    if (!isMap(node) && !isEmpty(node)) {
      const path = field.path === "" ? "the file" : field.path;
      this.report(
        node ?? field.key,
        `${path} must be a map such as ${example}, got ${kindOf(node)}`,
      );
      return undefined;
    }
    const fields = new Map<string, Field>();
    for (const { key, value } of isMap(node) ? node.items : []) {
      if (!isScalar(key)) continue;
      const name = String(key.value);
      const inner = { path: join(field.path, name), name, key, value: value as Node | null };
      const first = fields.get(name);
      if (first !== undefined) {
        const line = this.place(first.key).line;
        this.report(key, `${inner.path} is written twice, first in line ${line}`);
      } else if (known === undefined || known.includes(name)) {
        fields.set(name, inner);
        this.register(inner.path, inner);
      } else {
        this.reportUnknown(inner, known);
      }
    }
    return fields;
  }

  /** Reads a list; a key without a value has an empty one. Reports any other value, and returns undefined for it. */
  readList(field: Field, expected: string): Field[] | undefined {
    const node = this.resolve(field.value);
    if (isEmpty(node)) return [];
    if (!isSeq(node)) {
      this.report(node ?? field.key, `${field.path} must be ${expected}, got ${kindOf(node)}`);
      return undefined;
    }
    return node.items.map((item, index) => {
      const value = item as Node;
      const inner = { path: `${field.path}[${index}]`, name: field.name, key: value, value };
      this.register(inner.path, inner);
      return inner;
    });
  }

  /** Returns the value of a scalar; for anything else, an object that is invalid everywhere, such as "a map". */
  readScalar(field: Field): unknown {
    const node = this.resolve(field.value);
    if (isScalar(node) && node.value !== null) return node.value;
    return { toJSON: () => undefined, toString: () => kindOf(node) };
  }

  /** Returns a text as it is written, also without quotes: YAML reads 0123 as the number 123. */
  readText(field: Field): unknown {
    const node = this.resolve(field.value);
    const isOther = isScalar(node) && /^(number|boolean)$/.test(typeof node.value);
    return isOther ? node.source : this.readScalar(field);
  }

  /** Returns the scalars of a list; undefined if the field has no list. */
  readItems(field: Field): unknown[] | undefined {
    if (!isSeq(this.resolve(field.value))) return undefined;
    return this.readList(field, "a list")!.map((item) => this.readScalar(item));
  }

  /** Reads a value. Reports it if `check` rejects it, and returns undefined. */
  readValue<T>(field: Field, check: Check<T>, value = this.readScalar(field)): T | undefined {
    return attempt(
      () => check(field.path, value),
      (message) => this.report(field, message),
    );
  }

  /** Reads an option that the library checks later. Only a duration without a unit is reported here. */
  readOption(field: Field): unknown {
    return this.readValue(field, (path, value) => {
      const option = ungrouped(value);
      if (DURATIONS.has(field.name)) validateUnit(path, option);
      return option;
    });
  }

  /** Returns whether a key has no value. */
  isEmpty(field: Field): boolean {
    return isEmpty(this.resolve(field.value));
  }

  /** Returns the node at which to report an invalid value. */
  valueNode(field: Field): Node {
    return this.resolve(field.value) ?? field.key;
  }

  /** Returns the target of an alias, and any other node as it is. */
  resolve(node: Node | null): Node | null {
    return node !== null && isAlias(node) ? (this.#targets.get(node) ?? null) : node;
  }

  #decode(bytes: Uint8Array): string | undefined {
    if (bytes.length > MAX_FILE_BYTES) {
      const message = `the file must have ${MAX_FILE_BYTES} bytes at most, got ${bytes.length}`;
      this.problems.push({ message, place: { file: this.#name, line: 1, column: 1 } });
      return undefined;
    }
    if (isUtf8(bytes)) return new TextDecoder().decode(bytes);
    this.problems.push(this.#describeEncoding(bytes));
    return undefined;
  }

  #describeEncoding(bytes: Uint8Array): Problem {
    const utf16 =
      (bytes[0] === 0xff && bytes[1] === 0xfe) || (bytes[0] === 0xfe && bytes[1] === 0xff);
    const is = utf16 ? "is UTF-16" : "has bytes that are not";
    const [before] = new TextDecoder().decode(bytes).split("\ufffd", 1);
    const lines = before!.split("\n");
    const place = { file: this.#name, line: lines.length, column: lines.at(-1)!.length + 1 };
    return { message: `the file must be in UTF-8, but ${is}: save it as UTF-8`, place };
  }

  #reportSyntax(document: Document.Parsed): void {
    const { yaml } = document.directives;
    if (yaml.explicit && yaml.version !== "1.2") {
      this.#reportAt(0, `the file must be YAML 1.2, got %YAML ${yaml.version}: leave the line out`);
    }
    const faults = [...document.errors, ...document.warnings];
    for (const fault of faults.slice(0, MAX_SYNTAX_ERRORS)) {
      this.#reportAt(fault.pos[0], describeSyntax(fault));
    }
  }

  /** Finds the targets of all aliases in one pass. The parser would need one pass for each alias. */
  #findTargets(document: Document.Parsed): void {
    const anchors = new Map<string, Node>();
    visit(document, {
      Alias: (_, alias) => {
        const target = anchors.get(alias.source);
        if (target !== undefined) this.#targets.set(alias, target);
        else
          this.report(
            alias,
            `*${alias.source} refers to nothing: no &${alias.source} is before it`,
          );
      },
      Value: (_, node) => {
        if (node.anchor !== undefined) anchors.set(node.anchor, node as Node);
      },
    });
  }

  #placeAt(offset: number): Place {
    const { line, col } = this.#lines.linePos(offset);
    return { file: this.#name, line: Math.max(line, 1), column: Math.max(col, 1) };
  }

  #reportAt(offset: number, message: string): void {
    this.problems.push({ message, place: this.#placeAt(offset) });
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

function parentOf(path: string): string {
  return path.slice(0, Math.max(path.lastIndexOf("."), path.lastIndexOf("["), 0));
}

function join(path: string, name: string): string {
  if (!/^[\w.-]{1,64}$/.test(name)) {
    const shown = name.length > 64 ? `${name.slice(0, 61)}...` : name;
    return `${path}[${JSON.stringify(shown)}]`;
  }
  return path === "" ? name : `${path}.${name}`;
}

function isEmpty(node: Node | null): boolean {
  return node === null || (isScalar(node) && node.value === null);
}

function kindOf(node: Node | null): string {
  if (isMap(node)) return "a map";
  if (isSeq(node)) return "a list";
  const value = isScalar(node) ? node.value : null;
  return value === null ? "nothing" : typeof value === "string" ? "a text" : `${value}`;
}
