// Decides whether a reloaded configuration may be applied. A file that is cut off, because its writer has not finished,
// is often still valid YAML: it only lacks settings. So we look for settings that the new file has lost.
//
// A configuration may have 100,000 overrides. The searches are generators that yield often, so that the caller can let
// requests run in between.

import { isDeepStrictEqual } from "node:util";
import type { OverrideOptions } from "tidegate";
import { show } from "tidegate/internal/options";
import type { Steps } from "tidegate-control/base";
import { notesOf } from "tidegate-schema";
import { hasOwnAccess } from "./access/access-settings.ts";
import { valueAt } from "./config/settings.ts";
import { SETTLE_MS } from "./config/watch-files.ts";
import { type Configuration, configurationSchema } from "./configuration.ts";

/** The most paths that a message lists. */
const MAX_PATHS = 10;

/** The top-level keys that a reload applies. The others need a restart. */
export const RELOADABLE_KEYS = Object.entries(configurationSchema.entries)
  .filter(([, schema]) => notesOf(schema).reloads)
  .map(([key]) => key);

/**
 * Returns the reasons not to apply `next`. A reload never removes access control or TLS.
 * @param mayBeCut true if the file has just changed. Then no other setting may be missing either.
 */
export function* findRejections(
  applied: Configuration,
  next: Configuration,
  mayBeCut = false,
): Steps<string[]> {
  const lostProtections = findLostProtections(applied, next);
  if (lostProtections.length > 0) {
    return lostProtections.map(
      (name) => `${name} is missing; complete the file, or restart to run without ${name}`,
    );
  }
  if (!mayBeCut) return [];

  const missing = new MissingPaths();
  for (const key of RELOADABLE_KEYS) {
    yield* missing.compare(key, valueAt(applied, key), valueAt(next, key));
  }

  const { paths } = missing;
  if (paths.length === 0) return [];

  const more = paths.length > MAX_PATHS ? " and more" : "";
  return [
    `it removes ${paths.slice(0, MAX_PATHS).join(", ")}${more}, and may be half written; ` +
      `it will be applied once it has not changed for ${SETTLE_MS / 1_000}s, or on SIGHUP`,
  ];
}

function findLostProtections(applied: Configuration, next: Configuration): string[] {
  const lost: string[] = [];
  if (hasOwnAccess(applied) && !hasOwnAccess(next)) lost.push("access");
  if (applied.tls.cert !== undefined && next.tls.cert === undefined) lost.push("tls");
  return lost;
}

/** Collects the paths that an old value has, and its new version lacks. */
class MissingPaths {
  readonly paths: string[] = [];

  *compare(path: string, before: unknown, after: unknown): Steps {
    if (before !== undefined && after === undefined) {
      this.paths.push(path);
      return;
    }

    if (typeof before !== "object" || before === null) return;

    // A limit may lose fields for a good reason: they depend on its algorithm.
    if (isLimit(before)) return;

    // Both configurations fit the schema, so `after` is a list wherever `before` is one.
    if (!Array.isArray(before)) {
      yield* this.#compareFields(path, before, after);
    } else if (isPolicyOverrides(path, before)) {
      yield* this.#compareOverrides(path, before, after as OverrideOptions[]);
    } else {
      yield* this.#compareLists(path, before, after as unknown[]);
    }
  }

  *#compareFields(path: string, before: object, after: unknown): Steps {
    for (const name of Object.keys(before)) {
      yield* this.compare(`${path}.${name}`, valueAt(before, [name]), valueAt(after, [name]));
      yield;
    }
  }

  /** Only the end of a list can be cut off. */
  *#compareLists(path: string, before: readonly unknown[], after: readonly unknown[]): Steps {
    if (after.length < before.length) {
      this.paths.push(`an entry of ${path}`);
    } else if (after.length === before.length) {
      yield* this.compare(`${path}[${after.length - 1}]`, before.at(-1), after.at(-1));
    }
  }

  /** Compares by key, because half of a new CSV file may have more rows than the old file, and in another order. */
  *#compareOverrides(
    path: string,
    before: readonly OverrideOptions[],
    after: readonly OverrideOptions[],
  ): Steps {
    const byKey = new Map<string, OverrideOptions>();
    for (const override of after) {
      byKey.set(override.key, override);
      yield;
    }

    for (const old of before) {
      const next = byKey.get(old.key);
      if (next === undefined || endsInPlanName(old, next, after)) {
        this.paths.push(`${path}[${show(old.key)}]`);
      } else if (mayHaveLostField(old, next)) {
        yield* this.compare(`${path}[${show(old.key)}]`, old, next);
      }

      // A message has no room for further paths, and the list may be very long.
      if (this.paths.length >= MAX_PATHS) return;
      yield;
    }
  }
}

/** Of all settings, only a limit has an algorithm. */
function isLimit(setting: object): boolean {
  return "algorithm" in setting;
}

/** True for a list such as `policies.api.overrides`, whose entries are identified by their keys. */
function isPolicyOverrides(path: string, list: readonly Partial<OverrideOptions>[]): boolean {
  return path.endsWith(".overrides") && Boolean(list[0]?.key);
}

/** Whether the file may end inside the plan of its last row, as in "ann,pro" where it had "ann,pro-plus". */
function endsInPlanName(
  old: OverrideOptions,
  next: OverrideOptions,
  rows: readonly OverrideOptions[],
): boolean {
  if (next !== rows.at(-1) || old.plan === undefined || next.plan === undefined) return false;
  return next.plan !== old.plan && old.plan.startsWith(next.plan);
}

/** A cut adds nothing. So an override that has gained a field was edited on purpose, even if it has lost another. */
function mayHaveLostField(old: OverrideOptions, next: OverrideOptions): boolean {
  const hasGainedField = Object.keys(next).some((field) => !(field in old));
  return !hasGainedField && !isDeepStrictEqual(old, next);
}
