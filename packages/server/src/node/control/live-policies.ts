// The policies in force: those of the file, with the changes made at run time on top.

import { hash } from "node:crypto";
import { isDeepStrictEqual } from "node:util";
import type { CoordinationName, Limiter, OverrideOptions, PolicyOptions } from "tidegate";
import { canonicalKey, compilePolicy, messageOf, optionError } from "tidegate/validation";
import { toMs } from "../../base/dates.ts";
import type { Timers } from "../../base/timers.ts";
import type { PeersSettings } from "../peers/peers-settings.ts";
import type { LimiterSettings } from "../policy-settings.ts";
import type { OverrideDefinition, PolicyDefinition } from "../resources.ts";
import { sayUnusedOptions } from "../store/store-settings.ts";
import { factsOf, type ServiceTelemetry } from "../traffic/service-telemetry.ts";
import {
  type Change,
  type ChangeLog,
  type ChangeTarget,
  endOf,
  latestChanges,
  revisionOf,
} from "./change-log.ts";
import type { ChangesSettings } from "./changes-settings.ts";
import { defineOverride, definePolicy, defineWithOverrides } from "./definitions.ts";
import { findMisfit, type PolicyRules } from "./policy-rules.ts";
import type { Problems } from "./problems.ts";

/** The settings that a node uses. */
export type NodeSettings = LimiterSettings & PeersSettings & ChangesSettings;

export interface LivePoliciesOptions {
  /** The configuration that the service has started with. */
  readonly configuration: NodeSettings;
  readonly isShared: boolean;
  readonly defaultCoordination: CoordinationName;
  readonly limiter: Limiter;
  readonly telemetry: ServiceTelemetry;
  readonly timers: Timers;
  readonly problems: Problems;
}

/** The policies in force. */
export interface PolicySet {
  readonly policies: Readonly<Record<string, PolicyOptions>>;
  readonly defaultPolicy?: string | undefined;
  readonly region?: string | undefined;
}

export interface LivePolicy {
  readonly options: PolicyOptions;
  /** The changes that `options` includes. */
  readonly changes: readonly Change[];
}

/** The input from which a policy was last built, and the problems with it. */
interface Build {
  readonly base: PolicyOptions | undefined;
  readonly ids: string;
  readonly problems: readonly string[];
}

const MAX_PROBLEMS = 20;

export class LivePolicies {
  readonly byName = new Map<string, LivePolicy>();
  file: ReadonlyMap<string, PolicyOptions>;
  revision = 0;
  #fileHash: string | undefined;
  #inForce: PolicySet | undefined;
  #rules: PolicyRules;
  #changes: readonly Change[] = [];
  #nextEndMs = Number.POSITIVE_INFINITY;
  readonly #builds = new Map<string, Build>();
  readonly #options: LivePoliciesOptions;

  constructor(options: LivePoliciesOptions, rules: PolicyRules) {
    this.#options = options;
    this.#rules = rules;
    this.file = new Map(Object.entries(options.configuration.policies));
    for (const [name, base] of this.file) {
      this.byName.set(name, { options: base, changes: [] });
      this.#builds.set(name, { base, ids: "", problems: [] });
    }
  }

  /** Equal on nodes with the same policies in their files. */
  get fileHash(): string {
    if (this.#fileHash === undefined) {
      const all = Array.from(this.file, ([name, options]) => [name, defineWithOverrides(options)]);
      this.#fileHash = hash("sha256", JSON.stringify(all)).slice(0, 8);
    }
    return this.#fileHash;
  }

  /** The same object until a policy changes. */
  get inForce(): PolicySet {
    const { defaultPolicy, region } = this.#options.configuration;
    this.#inForce ??= {
      policies: Object.fromEntries(Array.from(this.byName, ([name, one]) => [name, one.options])),
      defaultPolicy,
      region,
    };
    return this.#inForce;
  }

  setLog(log: ChangeLog): void {
    this.revision = revisionOf(log);
    this.#changes = [...latestChanges(log).values()];
    this.#apply();
  }

  /**
   * Replaces the policies of the file, and returns the names of those that differ.
   * @throws TidegateError INVALID_OPTION if one does not fit the running service. Nothing is changed then.
   */
  setFile(configuration: LimiterSettings, rules: PolicyRules): string[] {
    const file = new Map(Object.entries(configuration.policies));
    const { defaultPolicy } = this.#options.configuration;
    if (defaultPolicy !== undefined && !file.has(defaultPolicy)) {
      const expected = `kept with the defaultPolicy "${defaultPolicy}" until a restart`;
      throw optionError("policies", expected, [...file.keys()]);
    }
    for (const [name, options] of file) {
      const old = this.file.get(name);
      // An unchanged policy keeps its leases and cached denials.
      if (old && isDeepStrictEqual(defineWithOverrides(old), defineWithOverrides(options)))
        file.set(name, old);
      else this.#validateOptions(name, options);
    }
    const names = [...new Set([...this.file.keys(), ...file.keys()])];
    const changed = names.filter((name) => file.get(name) !== this.file.get(name));
    for (const name of changed) this.#validateForDoors(name, file.get(name), rules);
    // A change may no longer fit, or fit again, if a door starts or stops using its policy.
    for (const [name, changes] of Map.groupBy(this.#changes, ({ policy }) => policy)) {
      const options = () => combine(file.get(name), changes);
      if (this.#suits(name, options, rules) !== this.#suits(name, options, this.#rules))
        this.#builds.delete(name);
    }
    this.#rules = rules;
    this.file = file;
    this.#fileHash = undefined;
    this.#apply();
    return changed;
  }

  /** Removes overrides that have ended, so that an override of the file for the same key applies again. */
  expire(): void {
    if (toMs(this.#options.timers.timestamp()) >= this.#nextEndMs) this.#apply();
  }

  coordinationOf({ coordination }: Partial<PolicyOptions> = {}): CoordinationName {
    return coordination ?? this.#options.defaultCoordination;
  }

  /** Returns the file's definition of a policy, or of its override for `key`; null if it has none. */
  inFile(policy: string, key: string | undefined): Change["after"] {
    const options = this.file.get(policy);
    if (options === undefined) return null;
    if (key === undefined) return definePolicy(options);
    const override = overridesOf(options).get(canonicalKey(key));
    return override === undefined ? null : defineOverride(override);
  }

  /** @throws TidegateError INVALID_OPTION if the policy does not work with these changes. */
  validate(name: string, changes: readonly Change[], base = this.file.get(name)): void {
    const options = combine(base, changes);
    if (options === undefined) return;
    this.#validateOptions(name, options);
    this.#validateForDoors(name, options);
  }

  /** Describes the keys that gates and Envoy build for a policy, if `key` fits none of them. */
  findMisfit(policy: string, key: string, isOverride: boolean): string | undefined {
    return findMisfit(this.#rules.keyForms.get(policy), key, isOverride);
  }

  /** Returns the reason why a new change does less than its author may expect. */
  findCaveat({ kind, policy, key = "" }: ChangeTarget, value: Change["after"]): string | undefined {
    if (kind === "policy") {
      const options = value as PolicyDefinition | null;
      return options ? sayUnusedOptions(options, this.coordinationOf(options)) : undefined;
    }
    if (kind === "override" && value === null) return undefined;
    const form = this.#rules.keyForms
      .get(policy)
      ?.find((one) => !one.fits(key, kind === "override"));
    if (form !== undefined) return `it has no effect on ${form.description}`;
    if (kind === "reset")
      return /.\*|\*./s.test(key)
        ? "only for this exact key: a reset takes no patterns"
        : undefined;
    const isIgnored =
      (value as OverrideDefinition).blocked && this.byName.get(policy)?.options.shadow;
    return isIgnored ? "the policy has shadow: true, and admits blocked keys too" : undefined;
  }

  #validateForDoors(name: string, options: PolicyOptions | undefined, rules = this.#rules): void {
    rules.validate({ name, options, coordination: this.coordinationOf(options) });
  }

  #suits(name: string, options: () => PolicyOptions | undefined, rules: PolicyRules): boolean {
    try {
      this.#validateForDoors(name, options(), rules);
      return true;
    } catch {
      return false;
    }
  }

  #validateOptions(name: string, options: PolicyOptions): void {
    const { configuration, isShared } = this.#options;
    const coordination = this.coordinationOf(options);
    const isPossible = coordination === "gossip" ? configuration.peers !== undefined : isShared;
    if (coordination !== "local" && !isPossible) {
      const remedy = `restart it with ${coordination === "gossip" ? "peers" : "a Redis as its store"}`;
      throw optionError(
        ["policies", name, "coordination"],
        "one that the running service has",
        coordination,
        remedy,
      );
    }
    compilePolicy(name, options, { coordination, region: configuration.region ?? "" });
  }

  #apply(): void {
    const nowMs = toMs(this.#options.timers.timestamp());
    this.#changes = this.#changes.filter((change) => endOf(change) > nowMs);
    this.#nextEndMs = this.#changes.reduce(
      (ms, one) => Math.min(ms, endOf(one)),
      Number.POSITIVE_INFINITY,
    );
    const byPolicy = Map.groupBy(this.#changes, ({ policy }) => policy);
    for (const name of new Set([...this.#builds.keys(), ...this.file.keys(), ...byPolicy.keys()])) {
      const base = this.file.get(name);
      const changes = byPolicy.get(name) ?? [];
      const ids = changes.map(({ id }) => id).join();
      const last = this.#builds.get(name);
      if (last?.ids === ids && last.base === base) continue;
      this.#builds.set(name, { base, ids, problems: this.#build(name, changes) });
      if (base === undefined && ids === "") this.#builds.delete(name);
    }
    const problems = [...this.#builds.values()].flatMap((build) => build.problems);
    for (const [name, changes] of byPolicy) problems.push(...this.#findUnused(name, changes));
    this.#options.problems.set("changes", problems.slice(0, MAX_PROBLEMS));
  }

  /** Reports overrides whose policy is gone, or whose keys no gate or Envoy rule of the policy builds. */
  #findUnused(name: string, changes: readonly Change[]): string[] {
    const overrides = changes.filter(({ kind }) => kind === "override");
    if (overrides.length > 0 && !this.byName.has(name))
      return [
        `policy ${name} no longer exists, so its blocks and overrides (${overrides.length}) have no effect; ` +
          "restore it, or find them with `tidegate changes`, set them for its successor, and undo them",
      ];
    return overrides.flatMap(({ id, key }) => {
      const misfit = this.findMisfit(name, key!, true);
      return misfit === undefined ? [] : `change ${id} has no effect on ${misfit}`;
    });
  }

  /** Puts a policy in force, without the changes that do not fit this node's file. Returns the problems. */
  #build(name: string, changes: readonly Change[]): string[] {
    const problems = changes.flatMap((change) => this.#findHidden(change));
    const base = this.file.get(name);
    try {
      const options = combine(base, changes);
      if (options !== undefined) this.#validateForDoors(name, options);
      this.#set(name, changes);
    } catch {
      // Overrides do not depend on each other, so each is tried without those of the file.
      const bare = base && { ...base, overrides: [] };
      const fits = (change: Change, others: readonly Change[]) => {
        try {
          this.validate(name, [...others, change], change.kind === "policy" ? base : bare);
          return true;
        } catch (error) {
          problems.push(`change ${change.id} is not in force; undo it: ${messageOf(error)}`);
          return false;
        }
      };
      const policy = changes.filter((one) => one.kind === "policy" && fits(one, []));
      this.#set(name, [
        ...policy,
        ...changes.filter((one) => one.kind === "override" && fits(one, policy)),
      ]);
    }
    return problems;
  }

  /** Reports an edit of the file that has no effect, because an older change replaces it. */
  #findHidden({ kind, policy, key, after, fileDigest, author }: Change): string[] {
    const written = this.inFile(policy, key);
    if (digestOf(written) === fileDigest || isDeepStrictEqual(written, after)) return [];
    const [subject, command] =
      kind === "policy"
        ? [`policy ${policy}`, "policy revert"]
        : [`the override for ${JSON.stringify(key)} in ${policy}`, "override remove"];
    return [
      `${subject} was edited in the file, but a change by ${author} replaces it; \`tidegate ${command}\` ends that`,
    ];
  }

  #set(name: string, changes: readonly Change[]): void {
    const { limiter, telemetry } = this.#options;
    const options = combine(this.file.get(name), changes);
    if (options === undefined) {
      if (this.byName.delete(name)) limiter.deletePolicy(name);
    } else {
      limiter.setPolicy(name, options);
      this.byName.set(name, { options, changes });
    }
    this.#inForce = undefined;
    telemetry.setPolicy(name, options && factsOf(options, this.coordinationOf(options)));
  }
}

/** Returns a short hash of a definition; undefined for none. */
export function digestOf(definition: Change["after"]): string | undefined {
  return definition === null ? undefined : hash("sha256", JSON.stringify(definition)).slice(0, 8);
}

const indexes = new WeakMap<PolicyOptions, ReadonlyMap<string, OverrideOptions>>();

/** Returns the overrides of a policy by their canonical keys. Cached, because each change in force looks one up. */
function overridesOf(options: PolicyOptions): ReadonlyMap<string, OverrideOptions> {
  const index =
    indexes.get(options) ?? new Map(options.overrides?.map((one) => [canonicalKey(one.key), one]));
  indexes.set(options, index);
  return index;
}

/** Returns a policy with its changes; undefined if neither the file nor a change defines it. */
function combine(
  base: PolicyOptions | undefined,
  changes: readonly Change[],
): PolicyOptions | undefined {
  const own = changes.find(({ kind }) => kind === "policy");
  const options = own === undefined ? base : (own.after as PolicyDefinition);
  const added = changes.flatMap(({ kind, key, after }): OverrideOptions | [] => {
    return kind === "override" ? { key: key!, ...(after as OverrideDefinition) } : [];
  });
  const byKey = new Map(base && overridesOf(base));
  for (const one of added) byKey.set(canonicalKey(one.key), one);
  return options && { ...options, overrides: [...byKey.values()] };
}
