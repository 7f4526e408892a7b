// One compiled version of a policy, from the file or from a change. It gets its overrides before it is put in force,
// so that no request sees it half built.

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
import type { Change } from "./change.ts";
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
    fields: Pick<LivePolicy, "name" | "definition" | "change" | "coordination" | "compiled">,
  ) {
    this.name = fields.name;
    this.definition = fields.definition;
    this.change = fields.change;
    this.coordination = fields.coordination;
    this.compiled = fields.compiled;
    this.overrides = fields.compiled.overrides;
  }

  *addOverridesOf(file: FilePolicy | undefined): Steps {
    if (file === undefined) return;

    // A change must fit the overrides of an application's code. They are only checked here; ActivePolicy sets them.
    if (this.change !== undefined && file.code !== undefined) {
      for (const { options } of file.code.entries()) {
        this.compiled.overrides.check(options.key, [this.follow(options, file)]);
        yield;
      }
    }
    for (const override of file.overrides.values()) {
      this.setOverride(override.key, [this.follow(override, file)]);
      yield;
    }
  }

  /**
   * Adapts an override to this version. It refers to limits by the ids that they had in its origin, the file or a
   * change, and an id changes with the period or the name of its limit.
   */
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
    const allLimits = lists.flatMap((list) => list.limits);
    const replaceable = plans.get(plan ?? "")?.assigned.limits ?? allLimits;

    return compileLimits(limits).flatMap(({ id, unit }) => {
      if (unit && !allLimits.some((limit) => limit.unit === unit)) return `unit "${unit}"`;
      const isFound = only || replaceable.some((limit) => limit.id === id && limit.unit === unit);
      return isFound ? [] : `limit "${id}"`;
    });
  }

  /** Replaces the overrides of a key. Each applies when the one before it has ended. */
  setOverride(key: string, overrides: readonly OverrideOptions[]): void {
    // The limiter copies an override that is not frozen, and those of the file are recognised by their identity.
    for (const override of overrides) Object.freeze(override);
    if (this.#entries === undefined) this.compiled.overrides.set(key, overrides);
    else this.#entries.setPinned(this.name, key, overrides);

    for (const { limits } of overrides) {
      if (limits?.some((limit) => "soft" in limit && limit.soft)) this.hasSoftOverride = true;
    }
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

/** The facts about a node that decide which policies it can run. */
export interface CompilerOptions {
  readonly configuration: {
    readonly peers?: object | undefined;
    readonly region?: string | undefined;
  };
  /** Whether its store is shared with other nodes. */
  readonly isShared: boolean;
  readonly defaultCoordination: CoordinationName;
  /** The compiler of the library copy that created the limiter, which may differ from ours. */
  readonly compilePolicy?: typeof compilePolicy;
}

/** @throws TidegateError INVALID_OPTION if the definition does not fit the running service. */
export type CompilePolicy = (
  source: { readonly name: string; readonly file: FilePolicy | undefined },
  definition: PolicyDefinition,
  change?: Change,
) => LivePolicy;

export function compilerFor(node: CompilerOptions): CompilePolicy {
  return ({ name, file }, definition, change) => {
    const { region = "" } = file?.published ?? node.configuration;
    const { coordination = node.defaultCoordination } = definition;
    const fields = { name, definition, change, coordination };
    const options = { coordination, region, hasClients: true };

    // The service does not gossip with applications. So it validates the policy as "gossip", but runs it as "local".
    if (file?.published && coordination === "gossip") {
      const compiled = compilePolicy(name, definition, options);
      return new LivePolicy({ ...fields, compiled: { ...compiled, coordination: "local" } });
    }

    requireCoordination(node, name, coordination);
    const compile = node.compilePolicy ?? compilePolicy;
    return new LivePolicy({ ...fields, compiled: compile(name, definition, options) });
  };
}

function requireCoordination(
  node: CompilerOptions,
  name: string,
  coordination: CoordinationName,
): void {
  if (coordination === "local") return;
  const needsPeers = coordination === "gossip";
  if (needsPeers ? node.configuration.peers : node.isShared) return;

  const field = ["policies", name, "coordination"];
  const remedy = `restart it with ${needsPeers ? "peers" : "a Redis as its store"}`;
  throw optionError(field, "one that the service was started with", coordination, remedy);
}
