// The policies in force: those of the file, with the changes made at run time on top. An override changes in place. A
// changed policy is built beside the old one, in slices, and then replaces it at once.

import type { CoordinationName, PolicyOptions } from "tidegate";
import type { DashboardHandle, PolicyEntries } from "tidegate/internal";
import { canonicalKey, optionError, validateName } from "tidegate/internal/options";
import { groupBy, messageOf } from "tidegate/internal/platform";
import { createQueue } from "../base/queue.ts";
import { atOnce, inSlices, type Steps, type Timers } from "../base/timers.ts";
import type { SharedClock } from "../cluster/shared-clock.ts";
import { collectPolicyFacts } from "../traffic/policy-facts.ts";
import type { ServiceTelemetry } from "../traffic/service-telemetry.ts";
import type { Change, ChangeLog, ChangeTarget } from "./change-log.ts";
import type { OverrideDefinition } from "./definitions.ts";
import {
  definitionIn,
  type FilePolicy,
  hashOf,
  indexPolicy,
  type PolicySource,
  type PublishedPolicy,
} from "./file-policies.ts";
import { overriddenKeys, policyUnder } from "./layers.ts";
import { compilerFor, type LivePolicy } from "./live-policy.ts";
import { type BuildContext, PolicyBuild } from "./policy-build.ts";
import type { KeyForm, PolicyRules } from "./policy-rules.ts";
import type { Problems } from "./problems.ts";

/** The policies that a node's own configuration has. */
export interface PolicyFile {
  readonly policies: Readonly<Record<string, PolicyOptions>>;
  readonly sources?: Readonly<Record<string, PolicySource>>;
}

export interface LivePoliciesOptions {
  /** The configuration that the service has started with. */
  readonly configuration: PolicyFile & PolicySet & { readonly peers?: object | undefined };
  readonly isShared: boolean;
  readonly defaultCoordination: CoordinationName;
  /** An application ignores the changes of policies that its code does not have. */
  readonly isApplication?: boolean;
  readonly entries: PolicyEntries;
  /** The compiler of the library copy that created `entries`, which may differ from ours. */
  readonly compilePolicy?: DashboardHandle["compilePolicy"];
  readonly telemetry: ServiceTelemetry;
  readonly timers: Timers;
  readonly sharedClock: SharedClock;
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
/** A smaller step of the clock is not worth building all policies again. */
const STEP_BACK_MS = 1_000;

export class LivePolicies {
  readonly byName = new Map<string, LivePolicy>();
  revision = 0;
  /** Equal on nodes with the same policies in their files. */
  fileHash = "";
  /** Where the policies of the current file come from. */
  sources: PolicyFile["sources"];
  /** All policies that applications have published, even if this node hides them or its file replaces them. */
  published: ReadonlyMap<string, PublishedPolicy> = new Map();
  #isForeign = (_name: string) => false;
  #inForce: PolicySet | undefined;
  #rules: PolicyRules;
  #isStopped = false;
  /** The change that is being applied in slices. */
  #running: Steps<unknown> | undefined;
  /** The highest clock reading so far, to detect a clock that is set back. */
  #latestMs = 0;
  readonly #builds = new Map<string, PolicyBuild>();
  readonly #context: BuildContext;
  readonly #options: LivePoliciesOptions;
  readonly #queue = createQueue();

  /** Call setFile() next. */
  constructor(options: LivePoliciesOptions, rules: PolicyRules) {
    this.#options = options;
    this.#rules = rules;
    this.#context = {
      log: options.log,
      nowMs: () => {
        const nowMs = options.sharedClock.nowMs();
        this.#latestMs = Math.max(this.#latestMs, nowMs);
        return nowMs;
      },
      compile: compilerFor(options),
    };
  }

  /** The same object until a policy changes. */
  get inForce(): PolicySet {
    const { defaultPolicy, region } = this.#options.configuration;
    this.#inForce ??= {
      policies: Object.fromEntries(
        Array.from(this.byName, ([name, policy]) => [name, policy.definition]),
      ),
      defaultPolicy,
      region,
    };
    return this.#inForce;
  }

  /** Brings the policies up to date with the log, for these targets. */
  apply(targets: readonly ChangeTarget[]): Promise<unknown> {
    return this.#run(this.#apply(targets));
  }

  /**
   * Replaces the policies of the file, and returns the names of those that differ.
   * @throws TidegateError INVALID_OPTION if one does not fit the running service. Nothing is changed then.
   */
  async setFile(configuration: PolicyFile, rules: PolicyRules): Promise<string[]> {
    const changed = await this.#run(this.#setFile(configuration.policies, rules));
    this.sources = configuration.sources;
    return changed ?? [];
  }

  /**
   * Replaces the policies of applications, except for those that the file has too. Returns a problem for each that
   * does not fit. `isForeign` finds the policies of other nodes, which report the problems with their changes.
   */
  async setPublished(
    published: LivePolicies["published"],
    { isShown, isForeign }: { isShown: boolean; isForeign: (name: string) => boolean },
  ): Promise<string[]> {
    this.published = published;
    this.#isForeign = isForeign;
    return (await this.#run(this.#setPublished(isShown ? published : new Map()))) ?? [];
  }

  /** Returns an application's policy, or undefined. Also sets `differs` if this node uses different options. */
  codeOf(name: string): PublishedPolicy | undefined {
    const [code, file] = [this.published.get(name), this.#builds.get(name)?.file];
    if (code === undefined || (file && !file.published)) return undefined;
    return file?.published?.options === code.options ? code : { ...code, differs: true };
  }

  /** Replaces a policy of an application's code. Like setPolicy(), it applies before it returns. */
  setCode(name: string, options: PolicyOptions, code: NonNullable<FilePolicy["code"]>): void {
    this.#rebuildCode(name, { ...atOnce(indexPolicy(name, options)), code });
  }

  /** Call it when the code has changed the override of a key. */
  updateCode(name: string, key: string): void {
    const build = this.#builds.get(name)!;
    const override = build.file!.code!.get(key);
    // If a run-time change conflicts with this override, rebuild the policy, which rejects that change.
    if (override && !build.fits(override)) this.#rebuildCode(name, build.file);
    else atOnce(build.update([key]));
    // A build in progress may have passed this key already.
    if (this.#running)
      void this.#queue(async () => this.#builds.has(name) && this.updateCode(name, key));
  }

  /** @throws TidegateError as Limiter.deletePolicy(). */
  deleteCode(name: string): void {
    if (this.#running) atOnce(this.#running);
    this.#options.entries.delete(name);
    this.#options.telemetry.setPolicy(name, undefined);
    this.byName.delete(name);
    this.#builds.delete(name);
    this.#codeChanged();
  }

  #rebuildCode(name: string, file: FilePolicy | undefined): void {
    // Finish the running build first, or it would later restore the old policy.
    if (this.#running) atOnce(this.#running);
    this.#publish(
      atOnce(new PolicyBuild(this.#context, { name, file, rules: this.#rules }).build()),
    );
    this.#codeChanged();
  }

  #codeChanged(): void {
    this.fileHash = hashOf([...this.#builds.values()]);
    // Publishes the problems.
    void this.apply([]);
  }

  /**
   * Removes overrides that have ended, so that an override of the file for the same key applies again. Resolves when
   * the policies fit the present time.
   */
  expire(): Promise<void> {
    const nowMs = this.#context.nowMs();
    // The clock was set back, so overrides that had ended may be in force again.
    if (nowMs < this.#latestMs - STEP_BACK_MS) {
      this.#latestMs = nowMs;
      this.apply(Array.from(this.#builds.keys(), (policy) => ({ kind: "policy", policy })));
    }
    if (this.#dueBuilds().length > 0) this.#run(this.#expire());
    return this.#queue(async () => undefined);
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

  /** Whether a change is in force for a target. */
  hasChange(target: ChangeTarget): boolean {
    return this.#options.log.inForce(target, this.#context.nowMs()) !== undefined;
  }

  /** Returns the change that has set the override in force for a key; undefined if it is from the file. */
  findChange(policy: string, key: string): Change | undefined {
    const build = this.#builds.get(policy);
    const written = build?.file?.overrides.get(canonicalKey(key));
    if (build === undefined || build.policy?.overrides.get(key) === written) return undefined;
    const { plan, other } = build.changesOf(key, this.#context.nowMs());
    return other ?? plan;
  }

  /** @throws TidegateError INVALID_OPTION if the policy does not work with `value`. Null restores the file's value. */
  *validate({ kind, policy: name, key = "" }: ChangeTarget, value: Change["after"]): Steps {
    const rules = this.#rules;
    if (kind === "policy") {
      const build = this.#builds.get(name) ?? this.#newBuild(name);
      const definition = policyUnder(value, build.file?.definition);
      if (definition !== undefined) yield* build.checkDefinition(definition, rules);
    } else if (value !== null && kind !== "grant")
      this.byName.get(name)?.checkOverride(rules, { key, ...(value as OverrideDefinition) });
  }

  /** Returns the keys that forward auth and Envoy build for a policy. */
  keyFormsOf(policy: string): readonly KeyForm[] {
    return this.#rules.keyForms.get(policy) ?? [];
  }

  /** Runs changes one after another, in slices. Then it publishes the revision and the problems. */
  #run<Result>(steps: Steps<Result>): Promise<Result | undefined> {
    const { timers, problems, log } = this.#options;
    return this.#queue(async () => {
      if (this.#isStopped) return undefined;
      const { revision } = log;
      this.#running = steps;
      const result = await inSlices(steps, timers);
      this.#running = undefined;
      this.revision = revision;
      const all = [...this.#builds.values()]
        .filter(({ name, file }) => file || !this.#isForeign(name))
        .flatMap((build) => [...build.problems.values()]);
      const messages = all.slice(0, MAX_PROBLEMS).map(({ text }) => text);
      problems.set("changes", messages);
      return result;
    });
  }

  *#apply(targets: readonly ChangeTarget[]): Steps {
    for (const [name, policyTargets] of groupBy(targets, ({ policy }) => policy)) {
      const build = this.#builds.get(name);
      if (build === undefined && this.#options.isApplication) continue;
      if (build?.policy === undefined || policyTargets.some(({ kind }) => kind === "policy"))
        this.#publish(yield* this.#newBuild(name).build());
      else {
        yield* build.update(overriddenKeys(policyTargets));
        this.#updateTelemetry(build);
      }
    }
  }

  *#setPublished(all: LivePolicies["published"]): Steps<string[]> {
    const problems: string[] = [];
    for (const name of new Set([...all.keys(), ...this.#builds.keys()])) {
      const [code, old] = [all.get(name), this.#builds.get(name)?.file];
      if ((old && !old.published) || old?.published?.options === code?.options) continue;
      try {
        validateName("its name", name);
        const published = code && { options: code.options, region: code.regions[0]! };
        const file = published && { ...(yield* indexPolicy(name, published.options)), published };
        const build = new PolicyBuild(this.#context, { name, file, rules: this.#rules });
        this.#publish(yield* build.build(true));
      } catch (error) {
        problems.push(`cannot show \`${name}\` of ${code?.applications[0]}: ${messageOf(error)}`);
      }
    }
    return problems;
  }

  #dueBuilds(): PolicyBuild[] {
    const nowMs = this.#context.nowMs();
    return [...this.#builds.values()].filter(({ nextEndMs }) => nextEndMs <= nowMs);
  }

  *#expire(): Steps {
    for (const build of this.#dueBuilds()) {
      if (build.policy !== undefined) yield* build.expire();
      else this.#publish(yield* this.#newBuild(build.name).build());
    }
  }

  *#setFile(policies: PolicyFile["policies"], rules: PolicyRules): Steps<string[]> {
    // Do everything that can fail first, so that an invalid file changes nothing.
    const { builds, changed } = yield* this.#buildAll(policies, rules);
    this.#rules = rules;
    for (const build of builds.filter(({ policy }) => policy !== undefined)) {
      build.rules = rules;
      // A policy that stays keeps its credit and cached denials. But its overrides must fit the new rules.
      if (build === this.#builds.get(build.name))
        yield* build.update(overriddenKeys(this.#options.log.latestIn(build.name)));
      else this.#publish(build);
      yield;
    }
    // Removals last, and without a pause after them: the frontends use these policies until this returns.
    for (const build of builds) if (build.policy === undefined) this.#publish(build);
    this.fileHash = hashOf(builds);
    return changed;
  }

  /** Returns a build of each policy for a new file, and the names of the policies that the file has changed. */
  *#buildAll(
    policies: PolicyFile["policies"],
    rules: PolicyRules,
  ): Steps<{ builds: PolicyBuild[]; changed: string[] }> {
    const { configuration, log } = this.#options;
    const { defaultPolicy } = configuration;
    if (defaultPolicy !== undefined && !Object.hasOwn(policies, defaultPolicy)) {
      const expected = `a set that still includes the defaultPolicy "${defaultPolicy}" (removing it needs a restart)`;
      throw optionError("policies", expected, Object.keys(policies));
    }
    const builds: PolicyBuild[] = [];
    const changed: string[] = [];
    const names = new Set([...Object.keys(policies), ...this.#builds.keys(), ...log.policies()]);
    for (const name of names) {
      const old = this.#builds.get(name);
      const kept = old?.file?.published && old.file;
      const file = Object.hasOwn(policies, name) ? yield* indexPolicy(name, policies[name]!) : kept;
      const isChanged = kept ? file !== kept : file?.digest !== old?.file?.digest;
      if (isChanged) changed.push(name);
      // A frontend may need the policy that the file drops.
      if (isChanged && file === undefined)
        rules.validate({ name, options: undefined, coordination: this.coordinationOf() });
      if (!isChanged && old !== undefined && (yield* old.canStayUnder(rules))) builds.push(old);
      else
        builds.push(yield* new PolicyBuild(this.#context, { name, file, rules }).build(isChanged));
      yield;
    }
    return { builds, changed };
  }

  /** Returns an empty build with the present file and rules. */
  #newBuild(name: string): PolicyBuild {
    const file = this.#builds.get(name)?.file;
    return new PolicyBuild(this.#context, { name, file, rules: this.#rules });
  }

  /** Puts the policy of a new build in force, or removes the old one if the build has none. */
  #publish(build: PolicyBuild): void {
    const { entries, telemetry } = this.#options;
    const { name, policy, problems } = build;
    if (policy !== undefined) {
      policy.putInForce(entries);
      this.byName.set(name, policy);
      this.#updateTelemetry(build);
    } else if (this.byName.delete(name)) {
      entries.delete(name);
      telemetry.setPolicy(name, undefined);
    }
    this.#inForce = undefined;
    if (policy !== undefined || problems.size > 0) this.#builds.set(name, build);
    else this.#builds.delete(name);
  }

  #updateTelemetry({ name, policy, file }: PolicyBuild): void {
    const facts = collectPolicyFacts(policy!.definition, policy!.coordination);
    const soft = facts.soft || policy!.hasSoftOverride;
    this.#options.telemetry.setPolicy(name, { ...facts, soft, isPublished: !!file?.published });
  }
}
