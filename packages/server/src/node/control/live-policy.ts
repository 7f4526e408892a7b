// One policy in force: its definition, from the file or from a change, and the table of its overrides.

import type { OverrideOptions, PolicyOptions } from "tidegate";
import { effectText, OverrideTable, validateOverride, withPath } from "tidegate/validation";
import type { Steps } from "../../base/timers.ts";
import type { PolicyDefinition } from "../resources.ts";
import type { Change } from "./change-log.ts";
import type { FilePolicy } from "./file-policies.ts";

/** The checks of a policy. Both throw TidegateError INVALID_OPTION. */
export interface PolicyChecks {
  readonly limiter: (options: PolicyOptions) => void;
  readonly doors: (options: PolicyOptions) => void;
}

/** Most results of checks to keep. */
const MAX_CHECKED = 1_000;

export class LivePolicy {
  readonly definition: PolicyDefinition;
  /** The change that has set the definition. */
  readonly change: Change | undefined;
  readonly overrides = new OverrideTable();
  #options: PolicyOptions | undefined;
  #checks: PolicyChecks;
  /** The effects that are known to fit. */
  readonly #checked = new Set<string>();

  /** @throws TidegateError INVALID_OPTION */
  constructor(definition: PolicyDefinition, checks: PolicyChecks, change?: Change) {
    this.definition = definition;
    this.change = change;
    this.#checks = checks;
    checks.limiter(definition);
  }

  /** For the limiter. Its `overrides` are only samples. It stays the same object while these do. */
  get options(): PolicyOptions {
    const overrides = this.overrides.option;
    if (this.#options?.overrides !== overrides) this.#options = { ...this.definition, overrides };
    return this.#options;
  }

  /** @throws TidegateError INVALID_OPTION if an override of the file does not fit, or the whole does not fit a door. */
  *addFile(file: FilePolicy | undefined): Steps<this> {
    for (const one of file?.overrides.values() ?? []) {
      this.#check(one, false);
      this.overrides.set(one.key, one);
      yield;
    }
    this.#checks.doors(this.options);
    this.#checked.clear();
    return this;
  }

  /** @throws TidegateError INVALID_OPTION if the override does not fit the policy or its doors. */
  check(override: OverrideOptions): void {
    const { limits, plan, only, ...fixed } = override;
    validateOverride([], limits || plan ? { ...fixed, unlimited: true } : override);
    if (limits || plan) this.#check(override, true);
  }

  useChecks(checks: PolicyChecks): void {
    this.#checks = checks;
    this.#checked.clear();
  }

  #check(override: OverrideOptions, withDoors: boolean): void {
    const text = effectText(override);
    if (this.#checked.has(text)) return;
    try {
      this.#checks.limiter({ ...this.definition, overrides: [override] });
    } catch (error) {
      throw withPath(error, (path) =>
        path[2] === "overrides" ? path.with(3, override.key) : path,
      );
    }
    if (withDoors)
      this.#checks.doors({ ...this.definition, overrides: [...this.overrides.option, override] });
    if (this.#checked.size >= MAX_CHECKED) this.#checked.clear();
    this.#checked.add(text);
  }
}
