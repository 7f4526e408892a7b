// The policies in force: those of the file, with the changes made at run time on top. In an application, its code takes
// the place of the file. A service also shows the policies that applications have published.
//
// An override changes in place. A changed policy is built beside the old one, and then replaces it at once. Such
// updates run one after another, in slices, so that they delay no request. Only edits by the code apply synchronously.

import type { CoordinationName, PolicyOptions } from "tidegate";
import { canonicalKey, validateName } from "tidegate/internal/options";
import { groupBy, messageOf } from "tidegate/internal/platform";
import { createQueue } from "../base/queue.ts";
import { atOnce, inSlices, type Steps, type Timers } from "../base/timers.ts";
import type { SharedClock } from "../cluster/shared-clock.ts";
import type { Change, ChangeTarget } from "./change.ts";
import type { ChangeLog } from "./change-log.ts";
import type { OverrideDefinition } from "./definitions.ts";
import {
  definitionIn,
  type FilePolicy,
  hashOf,
  indexPolicy,
  indexPublished,
  isConfigured,
  type PolicySource,
  type PublishedPolicy,
} from "./file-policies.ts";
import { findKeyChanges, fitsPolicy } from "./key-overrides.ts";
import { overriddenKeys, policyUnder } from "./layers.ts";
import { type CompilerOptions, compilerFor, type LivePolicy } from "./live-policy.ts";
import {
  type BuildContext,
  buildPolicy,
  checkDefinition,
  type PolicyBuild,
} from "./policy-build.ts";
import type { KeyForm, PolicyRules } from "./policy-rules.ts";
import { type PolicySet, PolicyTable, type PolicyTableOptions } from "./policy-table.ts";
import type { Problems } from "./problems.ts";
import { planReload } from "./reload-plan.ts";

/** The policies of a node's configuration file. */
export interface PolicyFile {
  readonly policies: Readonly<Record<string, PolicyOptions>>;
  readonly sources?: Readonly<Record<string, PolicySource>>;
}

export interface LivePoliciesOptions extends PolicyTableOptions, CompilerOptions {
  /** The configuration that the service has started with. */
  readonly configuration: PolicyFile & PolicySet & CompilerOptions["configuration"];
  /** An application ignores the changes of policies that its code does not have. */
  readonly isApplication?: boolean;
  readonly timers: Timers;
  readonly sharedClock: SharedClock;
  readonly problems: Problems;
  readonly log: ChangeLog;
}

type PublishedPolicies = ReadonlyMap<string, PublishedPolicy>;

const MAX_SHOWN_PROBLEMS = 20;
/** A smaller step of the clock is not worth building all policies again. */
const STEP_BACK_MS = 1_000;

/** It has no policies until setFile() or setCode() is called. */
export class LivePolicies {
  readonly byName: ReadonlyMap<string, LivePolicy>;
  /** The revision of the log that the policies reflect. */
  revision = 0;
  /** Equal on nodes with the same policies in their files. */
  fileHash = "";
  /** Where the policies of the current file come from. */
  sources: PolicyFile["sources"];
  /** All policies that applications have published, even if this node hides them or its file replaces them. */
  published: PublishedPolicies = new Map();

  readonly #options: LivePoliciesOptions;
  readonly #context: BuildContext;
  readonly #table: PolicyTable;
  #rules: PolicyRules;
  #isForeign = (_name: string) => false;
  /** The highest clock reading so far, to detect a clock that is set back. */
  #latestMs = 0;

  readonly #queue = createQueue();
  /** The update that is running in slices. */
  #running: Steps<unknown> | undefined;
  #isStopped = false;

  constructor(options: LivePoliciesOptions, rules: PolicyRules) {
    this.#options = options;
    this.#rules = rules;
    this.#context = {
      log: options.log,
      nowMs: () => this.#readClock(),
      compile: compilerFor(options),
    };
    this.#table = new PolicyTable(options);
    this.byName = this.#table.policies;
  }

  // Queries

  /** The same object until a policy changes. */
  get inForce(): PolicySet {
    return this.#table.snapshot();
  }

  coordinationOf({ coordination }: Partial<PolicyOptions> = {}): CoordinationName {
    return coordination ?? this.#options.defaultCoordination;
  }

  /** Returns the keys that forward auth and Envoy build for a policy. */
  keyFormsOf(policy: string): readonly KeyForm[] {
    return this.#rules.keyForms.get(policy) ?? [];
  }

  /** Returns the file's definition of a policy, or of its override for `key`; null if it has none. */
  inFile(policy: string, key: string | undefined): Change["after"] {
    return definitionIn(this.#fileOf(policy), key);
  }

  /** Returns a published policy, unless the file replaces it. It also `differs` if this node uses other options. */
  codeOf(name: string): PublishedPolicy | undefined {
    const code = this.published.get(name);
    const file = this.#fileOf(name);
    if (code === undefined || isConfigured(file)) return undefined;
    return file?.published?.options === code.options ? code : { ...code, differs: true };
  }

  /** Whether a change is in force for a target. */
  hasChange(target: ChangeTarget): boolean {
    return this.#options.log.inForce(target, this.#readClock()) !== undefined;
  }

  /** Returns the change that has set the override in force for a key; undefined if it is from the file. */
  findChange(policy: string, key: string): Change | undefined {
    const build = this.#table.builds.get(policy);
    if (build?.policy === undefined) return undefined;
    const written = build.file?.overrides.get(canonicalKey(key));
    if (build.policy.overrides.get(key) === written) return undefined;

    const { plan, other } = findKeyChanges(build, key, this.#readClock());
    return other ?? plan;
  }

  /** @throws TidegateError INVALID_OPTION if the policy does not work with `value`. Null restores the file's value. */
  *validate({ kind, policy: name, key = "" }: ChangeTarget, value: Change["after"]): Steps {
    const rules = this.#rules;
    if (kind === "policy") {
      const current = this.#table.builds.get(name);
      const file = current?.file;
      const definition = policyUnder(value, file?.definition);
      if (definition === undefined) return;
      yield* checkDefinition(this.#context, { name, file, rules }, definition, current);
    } else if (kind !== "grant" && value !== null) {
      this.byName.get(name)?.checkOverride(rules, { key, ...(value as OverrideDefinition) });
    }
  }

  // Updates in slices

  /** Brings the policies up to date with the log, for these targets. */
  apply(targets: readonly ChangeTarget[]): Promise<unknown> {
    return this.#enqueue(this.#applyTargets(targets));
  }

  /**
   * Replaces the policies of the file, and returns the names of those that differ.
   * @throws TidegateError INVALID_OPTION if one does not fit the running service. Nothing is changed then.
   */
  async setFile(configuration: PolicyFile, rules: PolicyRules): Promise<string[]> {
    const changed = await this.#enqueue(this.#reload(configuration.policies, rules));
    this.sources = configuration.sources;
    return changed ?? [];
  }

  /**
   * Replaces the policies of applications, except for those that the file has too. Returns a problem for each that
   * does not fit. `isForeign` finds the policies of other nodes, which report the problems with their changes.
   */
  async setPublished(
    published: PublishedPolicies,
    { isShown, isForeign }: { isShown: boolean; isForeign: (name: string) => boolean },
  ): Promise<string[]> {
    this.published = published;
    this.#isForeign = isForeign;
    const problems = await this.#enqueue(this.#replacePublished(isShown ? published : new Map()));
    return problems ?? [];
  }

  /**
   * Removes overrides that have ended, so that an override of the file for the same key applies again. Resolves when
   * the policies fit the present time.
   */
  expire(): Promise<void> {
    const nowMs = this.#readClock();
    if (nowMs < this.#latestMs - STEP_BACK_MS) {
      // The clock was set back, so overrides that had ended may be in force again.
      this.#latestMs = nowMs;
      this.apply(Array.from(this.#table.builds.keys(), (policy) => ({ kind: "policy", policy })));
    }
    if (this.#findDueBuilds().length > 0) this.#enqueue(this.#expireDueBuilds());
    return this.#untilIdle();
  }

  /** Resolves when no update is running. Later ones are ignored. */
  stop(): Promise<void> {
    this.#isStopped = true;
    return this.#untilIdle();
  }

  *#applyTargets(targets: readonly ChangeTarget[]): Steps {
    for (const [name, policyTargets] of groupBy(targets, ({ policy }) => policy)) {
      const build = this.#table.builds.get(name);
      if (build === undefined && this.#options.isApplication) continue;

      if (build?.policy === undefined || policyTargets.some(({ kind }) => kind === "policy")) {
        yield* this.#rebuild(name, build?.file);
      } else {
        yield* build.update(overriddenKeys(policyTargets));
        this.#table.updateTelemetry(build);
      }
    }
  }

  *#reload(policies: PolicyFile["policies"], rules: PolicyRules): Steps<string[]> {
    const { configuration, defaultCoordination } = this.#options;
    const current = this.#table.builds;
    const { builds, changed } = yield* planReload(this.#context, {
      policies,
      rules,
      current,
      defaultPolicy: configuration.defaultPolicy,
      defaultCoordination,
    });

    this.#rules = rules;
    for (const build of builds) {
      if (build.policy === undefined) continue;
      if (build === current.get(build.name)) yield* build.setRules(rules);
      else this.#table.install(build);
      yield;
    }
    // Removals come last, and without a pause after them: the frontends use these policies until this returns.
    for (const build of builds) {
      if (build.policy === undefined) this.#table.install(build);
    }
    this.fileHash = hashOf(builds);
    return changed;
  }

  *#replacePublished(published: PublishedPolicies): Steps<string[]> {
    const problems: string[] = [];
    for (const name of new Set([...published.keys(), ...this.#table.builds.keys()])) {
      const code = published.get(name);
      const old = this.#fileOf(name);
      if (isConfigured(old) || old?.published?.options === code?.options) continue;

      try {
        validateName("its name", name);
        const file = code === undefined ? undefined : yield* indexPublished(name, code);
        yield* this.#rebuild(name, file, { isNewFile: true });
      } catch (error) {
        problems.push(`cannot show \`${name}\` of ${code?.applications[0]}: ${messageOf(error)}`);
      }
    }
    return problems;
  }

  *#expireDueBuilds(): Steps {
    for (const build of this.#findDueBuilds()) {
      if (build.policy === undefined) yield* this.#rebuild(build.name, build.file);
      else yield* build.expire();
    }
  }

  #findDueBuilds(): PolicyBuild[] {
    const nowMs = this.#readClock();
    return [...this.#table.builds.values()].filter(({ nextEndMs }) => nextEndMs <= nowMs);
  }

  /** Runs an update after all earlier ones. Resolves to undefined if stop() came first. */
  #enqueue<Result>(update: Steps<Result>): Promise<Result | undefined> {
    return this.#queue(async () => {
      if (this.#isStopped) return undefined;

      const { revision } = this.#options.log;
      this.#running = update;
      let result: Result;
      try {
        result = await inSlices(update, this.#options.timers);
      } finally {
        this.#running = undefined;
      }

      this.revision = revision;
      this.#showProblems();
      return result;
    });
  }

  #untilIdle(): Promise<void> {
    return this.#queue(async () => undefined);
  }

  #showProblems(): void {
    const messages = [...this.#table.builds.values()]
      .filter(({ name, file }) => file !== undefined || !this.#isForeign(name))
      .flatMap(({ problems }) => problems.messages());
    this.#options.problems.set("changes", messages.slice(0, MAX_SHOWN_PROBLEMS));
  }

  // Synchronous edits by the code of an application

  /** Replaces a policy. `code` has its overrides, including those from setOverride(). */
  setCode(name: string, options: PolicyOptions, code: NonNullable<FilePolicy["code"]>): void {
    this.#rebuildCode(name, { ...atOnce(indexPolicy(name, options)), code });
  }

  /** Call it when the code has changed the override of a key. */
  updateCode(name: string, key: string): void {
    const build = this.#table.builds.get(name);
    if (build?.policy === undefined) return;

    // If a run-time change conflicts with this override, rebuild the policy, which rejects that change.
    const override = build.file?.code?.get(key);
    if (override !== undefined && !fitsPolicy(build, override)) this.#rebuildCode(name, build.file);
    else atOnce(build.update([key]));

    // A build in progress may have passed this key already, so repeat the update after it.
    if (this.#running) this.#queue(async () => this.updateCode(name, key));
  }

  /** @throws TidegateError as Limiter.deletePolicy(). */
  deleteCode(name: string): void {
    this.#editCode(() => this.#table.delete(name));
  }

  #rebuildCode(name: string, file: FilePolicy | undefined): void {
    this.#editCode(() => atOnce(this.#rebuild(name, file)));
  }

  #editCode(edit: () => void): void {
    // Finish the running update first, or it would later restore the old policy.
    if (this.#running) atOnce(this.#running);
    edit();
    this.fileHash = hashOf([...this.#table.builds.values()]);
    // An empty update shows the new problems.
    this.apply([]);
  }

  // Helpers of all three groups

  *#rebuild(name: string, file: FilePolicy | undefined, options?: { isNewFile: boolean }): Steps {
    const build = yield* buildPolicy(this.#context, { name, file, rules: this.#rules }, options);
    this.#table.install(build);
  }

  #fileOf(name: string): FilePolicy | undefined {
    return this.#table.builds.get(name)?.file;
  }

  #readClock(): number {
    const nowMs = this.#options.sharedClock.nowMs();
    this.#latestMs = Math.max(this.#latestMs, nowMs);
    return nowMs;
  }
}
