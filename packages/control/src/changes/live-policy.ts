// One version of a policy, from the file or from a change. It gets its overrides before it is put in force.

import type { CoordinationName, OverrideOptions } from "tidegate";
import type { PolicyEntries } from "tidegate/internal";
import {
  type CompiledPolicy,
  compileLimits,
  compilePolicy,
  followLimits,
  optionError,
} from "tidegate/internal/options";
import type { Steps } from "../base/timers.ts";
import type { Change } from "./change-log.ts";
import type { PolicyDefinition } from "./definitions.ts";
import type { FilePolicy } from "./file-policies.ts";
import type { PolicyRules } from "./policy-rules.ts";

/** All methods throw TidegateError INVALID_OPTION if something does not fit. */
export class LivePolicy {
  readonly name: string;
  readonly definition: PolicyDefinition;
  /** The change that has set the definition; undefined if it is from the file. */
  readonly change: Change | undefined;
  readonly coordination: CoordinationName;
  readonly compiled: CompiledPolicy;
  /** A read-only view of the limiter's overrides. Change them with setOverride(). */
  readonly overrides: Pick<CompiledPolicy["overrides"], "size" | "get" | "entries" | "pin" | "ids">;
  /** Whether an override has, or had, a soft limit. */
  hasSoftOverride = false;
  /** Undefined until the policy is in force. */
  #entries: PolicyEntries | undefined;

  constructor(
    parts: Pick<LivePolicy, "name" | "definition" | "change" | "coordination" | "compiled">,
  ) {
    this.name = parts.name;
    this.definition = parts.definition;
    this.change = parts.change;
    this.coordination = parts.coordination;
    this.compiled = parts.compiled;
    this.overrides = parts.compiled.overrides;
  }

  *addOverridesOf(file: FilePolicy | undefined): Steps<this> {
    // A change must fit the overrides of an application's code. PolicyBuild sets them.
    for (const { options } of (this.change && file?.code?.entries()) || []) {
      this.compiled.overrides.check(options.key, [this.follow(options, file)]);
      yield;
    }
    for (const override of file?.overrides.values() ?? []) {
      this.setOverride(override.key, [this.follow(override, file)]);
      yield;
    }
    return this;
  }

  /** Adapts an override of the file or of a change to the ids of this version. */
  follow(override: OverrideOptions, origin: Pick<Change, "ids"> | undefined): OverrideOptions {
    return origin?.ids ? followLimits(override, origin.ids, this.overrides.ids) : override;
  }

  /** Checks that the frontends can enforce the policy, and the overrides of the file. */
  *checkFrontends(rules: PolicyRules, file: FilePolicy | undefined): Steps {
    this.#checkFrontendsWith(rules, []);
    for (const override of file?.overrides.values() ?? []) {
      if (override.limits !== undefined)
        this.#checkFrontendsWith(rules, [this.follow(override, file)]);
      yield;
    }
  }

  /** Checks that an override fits the policy and its frontends. */
  checkOverride(rules: PolicyRules, override: OverrideOptions): void {
    this.compiled.overrides.check(override.key, [override]);
    if (override.limits !== undefined) this.#checkFrontendsWith(rules, [override]);
  }

  /** Names the limits and units of an override that neither the policy nor a plan has: 'unit "token"'. */
  lacks({ limits, only, plan }: Omit<OverrideOptions, "key">): string[] {
    if (limits === undefined) return [];
    const { limits: standard, plans } = this.compiled;
    const lists = [standard, ...Array.from(plans.values(), ({ assigned }) => assigned)];
    const known = lists.flatMap((list) => list.limits);
    const below = plans.get(plan ?? "")?.assigned.limits ?? known;
    return compileLimits(limits).flatMap(({ id, unit }) => {
      if (unit && !known.some((limit) => limit.unit === unit)) return `unit "${unit}"`;
      const isFound = only || below.some((limit) => limit.id === id && limit.unit === unit);
      return isFound ? [] : `limit "${id}"`;
    });
  }

  /** Replaces the overrides of a key. Each applies when the one before it has ended. */
  setOverride(key: string, overrides: readonly OverrideOptions[]): void {
    // The limiter copies an override that is not frozen, and those of the file are recognised by their identity.
    for (const override of overrides) Object.freeze(override);
    if (this.#entries === undefined) this.compiled.overrides.set(key, overrides);
    else this.#entries.setPinned(this.name, key, overrides);
    for (const { limits } of overrides)
      if (limits?.some((limit) => "soft" in limit && limit.soft)) this.hasSoftOverride = true;
  }

  /** Replaces the limiter's policy of this name, with all its overrides at once. */
  putInForce(entries: PolicyEntries): void {
    entries.setCompiled(this.name, this.compiled);
    this.#entries = entries;
  }

  #checkFrontendsWith(rules: PolicyRules, overrides: readonly OverrideOptions[]): void {
    const { name, definition, coordination, compiled } = this;
    const otherUnits = Array.from(compiled.overrides.units.values(), ({ unit }) => unit);
    rules.validate({ name, options: { ...definition, overrides }, coordination, otherUnits });
  }
}

/** Returns a function that compiles policies for a node. */
export function compilerFor(node: {
  readonly configuration: {
    readonly peers?: object | undefined;
    readonly region?: string | undefined;
  };
  readonly isShared: boolean;
  readonly defaultCoordination: CoordinationName;
  readonly compilePolicy?: typeof compilePolicy;
}) {
  return (
    { name, file }: { name: string; file: FilePolicy | undefined },
    definition: PolicyDefinition,
    change?: Change,
  ): LivePolicy => {
    const { region = "" } = file?.published ?? node.configuration;
    const { coordination = node.defaultCoordination } = definition;
    const parts = { name, definition, change, coordination };
    const options = { coordination, region, hasClients: true };
    // The service does not gossip with applications. So it validates the policy as "gossip", but runs it as "local".
    if (file?.published && coordination === "gossip") {
      const compiled = compilePolicy(name, definition, options);
      return new LivePolicy({ ...parts, compiled: { ...compiled, coordination: "local" } });
    }
    const isPossible = coordination === "gossip" ? node.configuration.peers : node.isShared;
    if (coordination !== "local" && !isPossible) {
      const field = ["policies", name, "coordination"];
      const remedy = `restart it with ${coordination === "gossip" ? "peers" : "a Redis as its store"}`;
      throw optionError(field, "one that the service was started with", coordination, remedy);
    }
    const compile = node.compilePolicy ?? compilePolicy;
    return new LivePolicy({ ...parts, compiled: compile(name, definition, options) });
  };
}
