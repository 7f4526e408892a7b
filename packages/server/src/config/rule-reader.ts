// Reads trees of descriptor rules: the parts that tidegate.yaml and the files of envoyproxy/ratelimit have in common.

import { optionError, show } from "tidegate/validation";
import type { DescriptorRule } from "../doors/envoy/envoy-configuration.ts";
import type { Field, YamlFile } from "./yaml-file.ts";

export type Fields = ReadonlyMap<string, Field>;

/** The entry that a rule matches. */
export type Match = Pick<DescriptorRule, "key" | "value">;

export interface RuleFormat {
  /** The keys of a rule besides key, value and descriptors. */
  readonly keys: readonly string[];
  /** Reads those keys. `path` has the matches from the top of the tree to this rule. */
  read(fields: Fields, path: readonly Match[]): Omit<DescriptorRule, "key">;
}

/** Aliases can make a small file endless. */
const MAX_DEPTH = 32;
const MAX_MAPS = 50_000;
const RULE = "{ key: user }";

export class RuleReader {
  readonly file: YamlFile;
  #mapsLeft = MAX_MAPS;

  constructor(file: YamlFile) {
    this.file = file;
  }

  /** Reads a list of rules. `seen` has the keys and values of rules that they must not repeat. */
  rules(
    list: Field | undefined,
    format: RuleFormat,
    seen = new Set<string>(),
    path: readonly Match[] = [],
  ): DescriptorRule[] {
    const items = (list && this.file.readList(list, `a list such as [${RULE}]`)) ?? [];
    return items.flatMap((item) => {
      const fields = this.map(
        item,
        ["key", "value", "descriptors", ...format.keys],
        RULE,
        path.length,
      );
      if (fields === undefined) return [];
      const [key, value] = [this.text(fields.get("key")), this.text(fields.get("value"))];
      if (!key || key.includes("*")) {
        this.file.report(
          item,
          `${item.path}.key must be a name without "*", such as user, got ${show(key)}`,
        );
        return [];
      }
      const match = { key, ...(value ? { value } : {}) };
      const id = JSON.stringify(match);
      if (seen.has(id))
        this.file.report(
          item,
          `${item.path} has the key and value of an earlier rule: join the two`,
        );
      seen.add(id);
      const own = format.read(fields, [...path, match]);
      const descriptors = this.rules(fields.get("descriptors"), format, new Set(), [
        ...path,
        match,
      ]);
      return { ...match, ...own, ...(descriptors.length > 0 && { descriptors }) };
    });
  }

  /** Like `YamlFile.readMap`, but follows the merge keys of YAML 1.1, and leaves out keys without a value. */
  map(field: Field, known: readonly string[], example: string, depth = 0): Fields | undefined {
    const { file } = this;
    if (this.#mapsLeft < 0) return undefined;
    this.#mapsLeft = depth > MAX_DEPTH ? -1 : this.#mapsLeft - 1;
    if (this.#mapsLeft < 0) {
      file.report(
        field,
        `the rules must have at most ${MAX_DEPTH} levels and ${MAX_MAPS} maps: check the aliases`,
      );
      return undefined;
    }
    const written = file.readMap(field, undefined, example);
    if (written === undefined) return undefined;
    const merge = written.get("<<");
    const bases = merge === undefined ? [] : this.items(merge).reverse();
    const fields = new Map(
      bases.flatMap((base) => [...(this.map(base, known, example, depth + 1) ?? [])]),
    );
    written.delete("<<");
    for (const [name, inner] of written) {
      if (!known.includes(name)) file.reportUnknown(inner, known);
      else if (file.isEmpty(inner)) fields.delete(name);
      else fields.set(name, inner);
    }
    return fields;
  }

  /** Returns the items of a list, or else the single value. */
  items(field: Field): Field[] {
    return this.file.readItems(field) === undefined
      ? [field]
      : this.file.readList(field, "a list")!;
  }

  text(field: Field | undefined): string | undefined {
    return field && this.file.readValue(field, validateText, this.file.readText(field));
  }

  /** Accepts the words of YAML 1.1 too, such as yes and off. */
  flag(field: Field | undefined): boolean | undefined {
    return field && this.file.readValue(field, validateFlag);
  }
}

export function validateText(field: string, value: unknown): string {
  if (typeof value === "string") return value;
  throw optionError(field, "a text", value);
}

function validateFlag(field: string, value: unknown): boolean {
  if (/^(true|yes|y|on)$/i.test(String(value))) return true;
  if (/^(false|no|n|off)$/i.test(String(value))) return false;
  throw optionError(field, "true or false", value);
}
