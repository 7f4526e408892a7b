// Reads the overrides of a policy, which give some keys other limits, no limit, or a block.

import type { Limit, OverrideOptions } from "tidegate";
import {
  canonicalKey,
  createOverrides,
  createPolicy,
  OptionReader,
  show,
} from "tidegate/validation";
import { readLimits, SOME_LIMITS } from "./read-limits.ts";
import type { Field, YamlFile } from "./yaml-file.ts";

const EXAMPLE = '{ key: "user:vip-*", unlimited: true }';
const KEYS = ["key", "limits", "unlimited", "blocked", "until"];

/**
 * Reads `overrides`. Reports all problems, and returns undefined if there are any.
 * @param limits of the policy, which the limits of overrides must match; undefined if they are invalid.
 */
export function readOverrides(
  file: YamlFile,
  field: Field,
  limits: readonly Limit[] | undefined,
): readonly OverrideOptions[] | undefined {
  const items = file.readList(field, `a list of overrides such as [${EXAMPLE}]`);
  if (items === undefined) return undefined;
  const before = file.problems.length;
  const lines = new Map<string, number>();
  const policy = limits && createSimilar(limits);
  const read = items.flatMap((item) => {
    const fields = file.readMap(item, KEYS, EXAMPLE);
    if (fields === undefined) return [];
    validateUnique(file, fields.get("key"), lines);
    const options = readOptions(file, fields, limits);
    validateOverride(file, item, options, policy ?? createSimilar(options.limits ?? SOME_LIMITS));
    return options;
  });
  return file.problems.length > before ? undefined : read;
}

/** @param lines the line of the first override of each key. */
function validateUnique(
  file: YamlFile,
  field: Field | undefined,
  lines: Map<string, number>,
): void {
  const key = field && file.readText(field);
  if (field === undefined || typeof key !== "string") return;
  const same = canonicalKey(key);
  const first = lines.get(same);
  if (first === undefined) lines.set(same, file.place(field).line);
  else file.report(field, `${field.path} ${show(key)} is written twice, first in line ${first}`);
}

function readOptions(
  file: YamlFile,
  fields: ReadonlyMap<string, Field>,
  limits: readonly Limit[] | undefined,
): OverrideOptions {
  const options = Array.from(fields, ([name, field]) => {
    if (name === "limits") return [name, readLimits(file, field) ?? limits ?? SOME_LIMITS];
    if (name === "key") return [name, file.readText(field)];
    const value = file.readScalar(field);
    // The library also accepts milliseconds since the epoch. In a file nobody can read them.
    return [name, name === "until" && typeof value === "number" ? String(value) : value];
  });
  return Object.fromEntries(options);
}

/** Returns a policy with a single limit. It has a concurrency limit if there is one among `limits`. */
function createSimilar(limits: readonly Limit[]) {
  const held = limits.find(({ algorithm }) => algorithm === "concurrency");
  return createPolicy("checked", { limits: held === undefined ? SOME_LIMITS : [held] });
}

/** Checks an override with the same code as a limiter. */
function validateOverride(
  file: YamlFile,
  field: Field,
  options: OverrideOptions,
  policy: ReturnType<typeof createPolicy>,
): void {
  const reader = new OptionReader();
  reader.create(
    (one) => createOverrides(policy, [one as unknown as OverrideOptions], {}, ""),
    { ...{ key: undefined }, ...options },
    { inner: "policies.checked.overrides[0]", outer: field.path },
    { key: "any" },
  );
  // The user has written neither milliseconds nor limits as objects.
  const shorten = (message: string) => {
    return message.replace(", or milliseconds since the epoch", "").replace(/, got \[\{.*$/s, "");
  };
  file.reportAll(reader.problems.map((one) => ({ ...one, message: shorten(one.message) })));
}
