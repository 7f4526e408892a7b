// The policies in force: those of the file, with the changes made at run time on top. An override changes in place. A
// changed policy is built beside the old one, in slices, and then replaces it at once.

import type { CoordinationName, Limiter, PolicyOptions } from "tidegate";
import { canonicalKey, compilePolicy, optionError } from "tidegate/validation";
import { toMs } from "../../base/dates.ts";
import { createQueue } from "../../base/queue.ts";
import { inSlices, type Steps, type Timers } from "../../base/timers.ts";
import type { TelemetrySettings } from "../../telemetry/telemetry-settings.ts";
import type { PeersSettings } from "../peers/peers-settings.ts";
import type { LimiterSettings } from "../policy-settings.ts";
import type { OverrideDefinition, PolicyDefinition } from "../resources.ts";
import { factsOf, type ServiceTelemetry } from "../traffic/service-telemetry.ts";
import { type Change, type ChangeLog, type ChangeTarget, endOf } from "./change-log.ts";
import type { ChangesSettings } from "./changes-settings.ts";
import { untilOf } from "./definitions.ts";
import { definitionIn, digestOf, type FilePolicy, indexPolicy } from "./file-policies.ts";
import { LivePolicy, type PolicyChecks } from "./live-policy.ts";
import {
  type Build,
  findHidden,
  isAboutOverride,
  note,
  optionsOf,
  overriddenKeys,
  overridesFrom,
  refuse,
} from "./policy-build.ts";
import { findMisfit, type KeyForm, type PolicyRules } from "./policy-rules.ts";
import type { Problems } from "./problems.ts";

/** The settings that a node uses. */
export type NodeSettings = LimiterSettings & PeersSettings & ChangesSettings & TelemetrySettings;

export interface LivePoliciesOptions {
  /** The configuration that the service has started with. */
  readonly configuration: NodeSettings;
  readonly isShared: boolean;
  readonly defaultCoordination: CoordinationName;
  readonly limiter: Limiter;
  readonly telemetry: ServiceTelemetry;
  readonly timers: Timers;
  readonly problems: Problems;
  readonly log: ChangeLog;
}

/** The policies in force. */
export interface PolicySet {
  readonly policies: Readonly<Record<string, PolicyOptions>>;
  readonly defaultPolicy?: string | undefined;
  readonly region?: string | undefined;
}

const MAX_PROBLEMS = 20;
const KEY_KINDS = ["plan", "override"] as const;

export class LivePolicies {
  readonly byName = new Map<string, LivePolicy>();
  revision = 0;
  /** Equal on nodes with the same policies in their files. */
  fileHash = "";
  #inForce: PolicySet | undefined;
  #rules: PolicyRules;
  #nextEndMs = Number.POSITIVE_INFINITY;
  #isStopped = false;
  readonly #builds = new Map<string, Build>();
  readonly #options: LivePoliciesOptions;
  readonly #queue = createQueue();

  /** Call setFile() next. */
  constructor(options: LivePoliciesOptions, rules: PolicyRules) {
    this.#options = options;
    this.#rules = rules;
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

  /** Follows the log for these targets. */
  apply(targets: readonly ChangeTarget[]): Promise<unknown> {
    return this.#run(this.#apply(targets));
  }

  /**
   * Replaces the policies of the file, and returns the names of those that differ.
   * @throws TidegateError INVALID_OPTION if one does not fit the running service. Nothing is changed then.
   */
  async setFile(configuration: LimiterSettings, rules: PolicyRules): Promise<string[]> {
    return (await this.#run(this.#setFile(configuration.policies, rules))) ?? [];
  }

  /** Removes overrides that have ended, so that an override of the file for the same key applies again. */
  expire(): void {
    if (this.#nowMs() < this.#nextEndMs) return;
    this.#nextEndMs = Number.POSITIVE_INFINITY;
    this.#run(this.#expire());
  }

  /** Resolves when no change is being applied. Later ones are ignored. */
  stop(): Promise<void> {
    this.#isStopped = true;
    return this.#queue(async () => undefined);
  }

  coordinationOf({ coordination }: Partial<PolicyOptions> = {}): CoordinationName {
    return coordination ?? this.#options.defaultCoordination;
  }

  /** Returns the file's definition of a policy, or of its override for `key`; null if it has none. */
  inFile(policy: string, key: string | undefined): Change["after"] {
    return definitionIn(this.#builds.get(policy)?.file, key);
  }

  /** Returns the change that has set the override in force for a key; undefined if it is from the file. */
  changeOf(policy: string, key: string): Change | undefined {
    const written = this.#builds.get(policy)?.file?.overrides.get(canonicalKey(key));
    if (this.byName.get(policy)?.overrides.get(key) === written) return undefined;
    return this.#changesOf(policy, key, this.#nowMs()).findLast(Boolean);
  }

  /** Returns the changes in force of a key's plan and of its other override. */
  #changesOf(policy: string, key: string, nowMs: number): (Change | undefined)[] {
    return KEY_KINDS.map((kind) => this.#options.log.inForce({ kind, policy, key }, nowMs));
  }

  /** @throws TidegateError INVALID_OPTION if the policy does not work with a new definition; null is the file's. */
  *validate({ kind, policy: name, key = "" }: ChangeTarget, value: Change["after"]): Steps {
    if (kind !== "policy") {
      if (value !== null) this.byName.get(name)?.check({ key, ...(value as OverrideDefinition) });
      return;
    }
    const { file, problems } = this.#builds.get(name) ?? {};
    const definition = (value as PolicyDefinition | null) ?? file?.definition;
    if (definition === undefined) return;
    const policy = yield* new LivePolicy(definition, this.#checksOf(name, this.#rules)).addFile(
      file,
    );
    const nowMs = this.#nowMs();
    for (const change of this.byName.has(name) ? this.#options.log.latestIn(name) : []) {
      // A refused override must not prevent the new definition.
      const isRefused = problems?.get(canonicalKey(change.key ?? ""))?.isRefused;
      if (isAboutOverride(change) && endOf(change) > nowMs && !isRefused)
        policy.check(optionsOf(change));
      yield;
    }
  }

  /** Returns the keys that gates and Envoy build for a policy. */
  keyFormsOf(policy: string): readonly KeyForm[] {
    return this.#rules.keyForms.get(policy) ?? [];
  }

  /** Describes the keys that gates and Envoy build for a policy, if `key` fits none of them. */
  findMisfit(policy: string, key: string, isOverride: boolean): string | undefined {
    return findMisfit(this.#rules.keyForms.get(policy), key, isOverride);
  }

  #checksOf(name: string, rules: PolicyRules): PolicyChecks {
    return {
      limiter: (options) => this.#validateOptions(name, options),
      doors: (options) =>
        rules.validate({ name, options, coordination: this.coordinationOf(options) }),
    };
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

  #nowMs(): number {
    return toMs(this.#options.timers.timestamp());
  }

  #run<Result>(steps: Steps<Result>): Promise<Result | undefined> {
    const { timers, problems, log } = this.#options;
    return this.#queue(async () => {
      if (this.#isStopped) return undefined;
      const { revision } = log;
      const result = await inSlices(steps, timers);
      this.revision = revision;
      const all = [...this.#builds.values()].flatMap((build) => [...build.problems.values()]);
      problems.set(
        "changes",
        all.slice(0, MAX_PROBLEMS).map(({ text }) => text),
      );
      return result;
    });
  }

  *#apply(targets: readonly ChangeTarget[]): Steps {
    for (const [name, own] of Map.groupBy(targets, ({ policy }) => policy)) {
      const build = this.#builds.get(name);
      if (build?.policy === undefined || own.some(({ kind }) => kind === "policy")) {
        this.#set(yield* this.#build(name, build?.file, this.#rules));
        continue;
      }
      yield* this.#followKeys(build, overriddenKeys(own));
    }
  }

  *#expire(): Steps {
    const nowMs = this.#nowMs();
    for (const build of this.#builds.values()) {
      const ended: string[] = [];
      for (const { options, untilUs } of build.policy?.overrides.entries() ?? []) {
        if (untilUs <= 1_000 * nowMs) ended.push(options.key);
        else this.#nextEndMs = Math.min(this.#nextEndMs, untilUs / 1_000);
        yield;
      }
      if (build.policy !== undefined)
        yield* this.#followKeys(build, [...ended, ...build.problems.keys()].filter(Boolean));
      else if (build.problems.size > 0)
        this.#set(yield* this.#build(build.name, build.file, build.rules));
    }
  }

  *#setFile(policies: LimiterSettings["policies"], rules: PolicyRules): Steps<string[]> {
    const { configuration, log } = this.#options;
    const { defaultPolicy } = configuration;
    if (defaultPolicy !== undefined && !Object.hasOwn(policies, defaultPolicy)) {
      const expected = `kept with the defaultPolicy "${defaultPolicy}" until a restart`;
      throw optionError("policies", expected, Object.keys(policies));
    }
    const changed: string[] = [];
    const builds: Build[] = [];
    for (const name of new Set([
      ...Object.keys(policies),
      ...this.#builds.keys(),
      ...log.policies(),
    ])) {
      const old = this.#builds.get(name);
      const file = Object.hasOwn(policies, name) ? yield* indexPolicy(policies[name]!) : undefined;
      const isSame = file?.digest === old?.file?.digest;
      if (!isSame) changed.push(name);
      if (!isSame && file === undefined)
        rules.validate({ name, options: undefined, coordination: this.coordinationOf() });
      // A change may no longer fit, or fit again, if a door starts or stops using its policy.
      const isKept =
        isSame &&
        old?.policy !== undefined &&
        old.problems.size === 0 &&
        this.#suits(name, old.policy, rules);
      builds.push(isKept ? { ...old, rules } : yield* this.#build(name, file, rules, !isSame));
      yield;
    }
    this.#rules = rules;
    // Removals last, and without a pause after them: the doors use these policies until this returns.
    for (const build of builds.filter(({ policy }) => policy !== undefined)) {
      // An unchanged policy keeps its leases and cached denials.
      const isKept = build.policy === this.byName.get(build.name);
      build.policy!.useChecks(this.#checksOf(build.name, rules));
      this.#set(build);
      if (isKept) yield* this.#followKeys(build, overriddenKeys(log.latestIn(build.name)));
      yield;
    }
    for (const build of builds) if (build.policy === undefined) this.#set(build);
    this.fileHash = digestOf(
      builds.flatMap(({ name, file }) => (file ? name + file.digest : [])).join(),
    )!;
    return changed;
  }

  #suits(name: string, policy: LivePolicy, rules: PolicyRules): boolean {
    try {
      this.#checksOf(name, rules).doors(policy.options);
      return true;
    } catch {
      return false;
    }
  }

  /**
   * Builds a policy, without the changes that do not fit this node's file.
   * @throws TidegateError INVALID_OPTION if the file is new, and does not fit the running service.
   */
  *#build(
    name: string,
    file: FilePolicy | undefined,
    rules: PolicyRules,
    isNew = false,
  ): Steps<Build> {
    const { log } = this.#options;
    const build: Build = { name, file, rules, policy: undefined, problems: new Map() };
    const checks = this.#checksOf(name, rules);
    // The file's own policy has passed the doors before, unless it is new.
    const ofFile = () =>
      new LivePolicy(file!.definition, isNew ? checks : { ...checks, doors() {} }).addFile(file);
    const written = isNew && file ? yield* ofFile() : undefined;
    const change = log.latest({ kind: "policy", policy: name });
    try {
      if (change?.isSet)
        build.policy = yield* new LivePolicy(
          change.after as PolicyDefinition,
          checks,
          change,
        ).addFile(file);
      note(build, "", change?.isSet ? findHidden(change, file) : undefined);
    } catch (error) {
      refuse(build, change!, error);
    }
    if (file !== undefined) build.policy ??= written ?? (yield* ofFile());
    build.policy?.useChecks(checks);
    // Overrides of the file may have ended.
    if (file?.overrides.size) this.#nextEndMs = 0;
    if (build.policy !== undefined)
      yield* this.#followKeys(build, overriddenKeys(log.latestIn(name)));
    else yield* this.#reportOrphans(build);
    return build;
  }

  *#reportOrphans(build: Build): Steps {
    const nowMs = this.#nowMs();
    let count = 0;
    for (const change of this.#options.log.latestIn(build.name)) {
      if (isAboutOverride(change) && endOf(change) > nowMs) {
        count += 1;
        this.#nextEndMs = Math.min(this.#nextEndMs, endOf(change));
      }
      yield;
    }
    const problem =
      `policy ${build.name} no longer exists, so its blocks and overrides (${count}) have no effect; ` +
      "restore it, or find them with `tidegate changes`, set them for its successor, and undo them";
    if (count > 0) note(build, "**", problem);
  }

  /** Gives each key the override of its last change, or else that of the file. */
  *#followKeys(build: Build, keys: Iterable<string>): Steps {
    const { name, file } = build;
    const policy = build.policy!;
    const nowMs = this.#nowMs();
    for (const key of keys) {
      const { options } = policy;
      const changes = this.#changesOf(name, key, nowMs);
      note(build, canonicalKey(key), undefined);
      const overrides = overridesFrom(
        nowMs,
        build,
        file?.overrides.get(canonicalKey(key)),
        changes,
      );
      policy.overrides.set(key, ...overrides);
      // A change that does not fit ends too, and so does its problem.
      for (const one of [
        ...overrides,
        ...changes.map((change) => change?.after as OverrideDefinition),
      ])
        if (one) this.#nextEndMs = Math.min(this.#nextEndMs, untilOf(one));
      // The limiter uses the table already, and must know its units before the next request.
      if (policy.options !== options && policy === this.byName.get(name))
        this.#publish(name, policy);
      yield;
    }
  }

  #set(build: Build): void {
    const { name, file, policy, problems } = build;
    if (policy !== this.byName.get(name)) this.#publish(name, policy);
    if (file ?? policy ?? problems.size) this.#builds.set(name, build);
    else this.#builds.delete(name);
  }

  #publish(name: string, policy: LivePolicy | undefined): void {
    const { limiter, telemetry } = this.#options;
    const options = policy?.options;
    if (options === undefined) {
      if (this.byName.delete(name)) limiter.deletePolicy(name);
    } else {
      limiter.setPolicy(name, options);
      this.byName.set(name, policy!);
    }
    this.#inForce = undefined;
    telemetry.setPolicy(name, options && factsOf(options, this.coordinationOf(options)));
  }
}
