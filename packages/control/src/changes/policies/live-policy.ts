// One compiled version of a policy, from the file or from a change. It gets its overrides before it is put in force,
// so that no request sees it half built.

import type { CoordinationName, OnStoreFailure, OverrideOptions } from "tidegate";
import type { PolicyEntries } from "tidegate/internal";
import {
  type ChangedOverride,
  type CompiledPolicy,
  type FitsPolicy,
  followId,
  followLimits,
  type OverrideLayer,
  setsLimits,
} from "tidegate/internal/options";
import type { Steps } from "../../base/slices.ts";
import type { Change } from "../change.ts";
import type { PolicyDefinition } from "../definitions.ts";
import type { FilePolicy } from "../file-policies.ts";
import type { PolicyRules } from "../policy-rules.ts";
import { type Cell, cellsWrittenBy, splitOverride } from "../settings.ts";
import { freezeOverride } from "./freeze-override.ts";
import { findUnknownNames, type UnknownName } from "./unknown-names.ts";

/** All methods throw TidegateError INVALID_OPTION if something does not fit. */
export class LivePolicy {
  readonly name: string;
  readonly definition: PolicyDefinition;
  /** The change that has set the definition; undefined if it is from the file. */
  readonly change: Change | undefined;
  readonly coordination: CoordinationName;
  readonly compiled: CompiledPolicy;
  /** A read-only view of the limiter's overrides. */
  readonly overrides: Omit<CompiledPolicy["overrides"], "fill" | "set" | "setLayers">;
  /** The limiter's table of policies. Undefined until this policy is in force there. */
  #limiterEntries: PolicyEntries | undefined;

  constructor(
    fields: Pick<LivePolicy, "name" | "definition" | "change" | "coordination" | "compiled">,
  ) {
    this.name = fields.name;
    this.definition = fields.definition;
    this.change = fields.change;
    this.coordination = fields.coordination;
    this.compiled = fields.compiled;
    this.overrides = fields.compiled.overrides;
  }

  /** The timeout and the answer to a failure of the store, with the defaults that apply. */
  get storeSettings(): { readonly timeoutMs: number; readonly onStoreFailure: OnStoreFailure } {
    // All units of a policy have the same settings.
    const { timeoutMs, onStoreFailure } = this.compiled.limits.policies[0]!;
    return { timeoutMs, onStoreFailure };
  }

  *addOverridesOf(file: FilePolicy | undefined): Steps {
    if (file === undefined || file.code === this.compiled) return;

    if (file.code !== undefined) {
      for (const [first] of file.code.overrides.written()) {
        this.copyFromCode(file, first!.options.key);
        yield;
      }
      return;
    }
    for (const override of file.overrides.values()) {
      const adapted = freezeOverride(this.adaptOverride(override, file));
      this.compiled.overrides.set(override.key, [adapted]);
      yield;
    }
  }

  /** Gives a key the overrides that it has in an application's code, whose policy an operator has edited. */
  copyFromCode(file: FilePolicy, key: string): void {
    const written = file.code!.overrides.writtenOf(key);
    const adapted = written.map(({ options }) => this.adaptOverride(options, file));
    this.#edit(key, () => this.compiled.overrides.set(key, adapted));
  }

  /**
   * Adapts an override to this version. It refers to limits by the ids that they had in its origin, the file or a
   * change, and an id changes with the period or the name of its limit.
   */
  adaptOverride(override: ChangedOverride, { ids }: Pick<Change, "ids">): ChangedOverride {
    if (ids === undefined) return override;

    const adapted = followLimits(override, ids, this.overrides.ids);
    const off = override.off?.flatMap((id) => followId(id, ids, this.overrides.ids));
    return off ? { ...adapted, off } : adapted;
  }

  /** The same for cells. They keep their names. Limits that were set with `only` refer to no id of the policy. */
  adaptCells(cells: readonly Cell[]): Cell[] {
    return cells.flatMap((cell) => {
      const { value, change } = cell;
      if (cell.name === "unreadable") return [];
      const hasOnly = () => Object.values(cellsWrittenBy(change)).some((other) => other?.only);
      if (!(value.limits ?? value.off) || hasOnly()) return cell;

      const { key: _, ...adapted } = this.adaptOverride({ key: "", ...value }, change);
      return splitOverride(adapted as Cell["value"]).map((part) => ({ ...cell, value: part }));
    });
  }

  /** Checks that the frontends can enforce the policy, and the overrides of the file. */
  *checkFrontends(rules: PolicyRules, file: FilePolicy | undefined): Steps {
    this.#checkFrontendsWith(rules, []);
    for (const override of file?.overrides.values() ?? []) {
      if (override.limits !== undefined) {
        this.#checkFrontendsWith(rules, [this.adaptOverride(override, file!)]);
      }
      yield;
    }
  }

  /** Checks that an override fits the policy and its frontends. */
  checkOverride(rules: PolicyRules, override: ChangedOverride): void {
    this.compiled.overrides.checkChanged(override);
    if (override.limits !== undefined) this.#checkFrontendsWith(rules, [override]);
  }

  /** The same for the values of one change. Whether a limit may be off depends on the key's other limits. */
  checkValue(rules: PolicyRules, { off: _, ...override }: ChangedOverride): void {
    if (setsLimits(override) || override.billingDay) this.checkOverride(rules, override);
  }

  /** Names the limits and units that findUnknown() returns, for messages: 'unit "token"'. */
  describeUnknown(override: Omit<OverrideOptions, "key">): string[] {
    return this.findUnknown(override).map(({ kind, name }) => `${kind} "${name}"`);
  }

  /** Returns the units of an override that the policy does not count, and its limits that replace none. */
  findUnknown(override: Omit<OverrideOptions, "key">): UnknownName[] {
    return findUnknownNames(this.compiled, override);
  }

  /** See OverrideTable.setLayers(). */
  setLayers(key: string, layers: readonly OverrideLayer[], nowUs: number, fits: FitsPolicy): void {
    this.#edit(key, () => this.compiled.overrides.setLayers(key, layers, nowUs, fits));
  }

  /** Replaces the limiter's policy of this name, with all its overrides at once. */
  putInForce(entries: PolicyEntries): void {
    entries.setCompiled(this.name, this.compiled);
    this.#limiterEntries = entries;
  }

  /** Once the policy is in force, the limiter must learn of each edit of its overrides. */
  #edit(key: string, edit: () => void): void {
    if (this.#limiterEntries === undefined) edit();
    else this.#limiterEntries.editOverrides(this.name, key, edit);
  }

  #checkFrontendsWith(rules: PolicyRules, overrides: readonly OverrideOptions[]): void {
    const { name, definition, coordination, compiled } = this;
    const otherUnits = Array.from(compiled.overrides.units.values(), ({ unit }) => unit);
    rules.validate({ name, options: { ...definition, overrides }, coordination, otherUnits });
  }
}
