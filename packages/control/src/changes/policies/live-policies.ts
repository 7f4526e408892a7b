// The policies in force: those of the file, with the changes made at run time on top. In an application, its code takes
// the place of the file. A service also shows the policies that applications have published.
//
// This class is the entry point. PolicyUpdater computes each update, UpdateQueue decides when it runs, and PolicyTable
// holds the result. Policies come in by three ways:
//
//   setFile()        a service, from its configuration file
//   setPublished()   a service, from what applications have published
//   setCode()        an application, from its own code; copyFromCode() and deleteCode() follow its edits

import type { CoordinationName, PolicyOptions } from "tidegate";
import { type ChangedOverride, unmarkExact } from "tidegate/internal/options";
import { atOnce, type Steps } from "../../base/slices.ts";
import type { Timers } from "../../base/timers.ts";
import type { SharedClock } from "../../cluster/shared-clock.ts";
import type { Change, ChangeTarget, ChangeValue } from "../change.ts";
import type { Cells, OverrideDefinition } from "../definitions.ts";
import {
  definitionIn,
  type FilePolicy,
  indexPolicy,
  isConfigured,
  type PolicySource,
  type PublishedPolicy,
} from "../file-policies.ts";
import { HeapBudget } from "../heap-budget.ts";
import type { KeyForm, KeyHasher, PolicyRules } from "../policy-rules.ts";
import type { Problems } from "../problems.ts";
import { type Cell, splitOverride } from "../settings.ts";
import { type Trial, tryCells, US_PER_MS } from "./key-overrides.ts";
import type { LivePolicy } from "./live-policy.ts";
import { type PolicySet, PolicyTable, type PolicyTableOptions } from "./policy-table.ts";
import { PolicyUpdater, type PolicyUpdaterOptions } from "./policy-updater.ts";
import { UpdateQueue } from "./update-queue.ts";
import { WatchedClock } from "./watched-clock.ts";

/** The policies of a node's configuration file. */
export interface PolicyFile {
  readonly policies: Readonly<Record<string, PolicyOptions>>;
  readonly sources?: Readonly<Record<string, PolicySource>>;
}

export interface LivePoliciesOptions extends PolicyTableOptions, PolicyUpdaterOptions {
  /** The configuration that the service has started with. */
  readonly configuration: PolicyFile & PolicySet & PolicyUpdaterOptions["configuration"];
  readonly timers: Timers;
  readonly sharedClock: SharedClock;
  readonly problems: Problems;
  /** Default: the whole heap of this process. */
  readonly heap?: HeapBudget;
}

type PublishedPolicies = ReadonlyMap<string, PublishedPolicy>;

const MAX_SHOWN_PROBLEMS = 20;

/** It has no policies until setFile() or setCode() is called. */
export class LivePolicies {
  /** The policies in force. */
  readonly byName: ReadonlyMap<string, LivePolicy>;
  readonly heap: HeapBudget;
  /** The revision of the log that the policies reflect. */
  revision = 0;
  /** Where the policies of the current file come from. */
  sources: PolicyFile["sources"];
  /** All policies that applications have published, even if this node hides them or its file replaces them. */
  published: PublishedPolicies = new Map();

  readonly #options: LivePoliciesOptions;
  readonly #clock: WatchedClock;
  readonly #table: PolicyTable;
  readonly #updater: PolicyUpdater;
  readonly #queue: UpdateQueue;
  /** From the last setPublished(): whether only other nodes have a policy of this name. */
  #isForeign = (_name: string) => false;

  constructor(options: LivePoliciesOptions, rules: PolicyRules) {
    this.#options = options;
    this.heap = options.heap ?? new HeapBudget();
    this.#clock = new WatchedClock(options.sharedClock);
    this.#table = new PolicyTable(options);
    this.#updater = new PolicyUpdater(this.#table, options, rules, () => this.#clock.nowMs());
    this.#queue = new UpdateQueue({
      timers: options.timers,
      log: options.log,
      updated: (revision) => {
        this.revision = revision;
        this.#showProblems();
      },
    });
    this.byName = this.#table.policies;
  }

  // Queries

  /** Equal on nodes with the same policies in their files. */
  get fileHash(): string {
    return this.#updater.fileHash;
  }

  /** The definitions of the policies in force. It is the same object until a policy changes. */
  get inForce(): PolicySet {
    return this.#table.snapshot();
  }

  coordinationOf({ coordination }: Partial<PolicyOptions> = {}): CoordinationName {
    return coordination ?? this.#options.defaultCoordination;
  }

  /** Returns the keys that forward auth and Envoy build for a policy. */
  keyFormsOf(policy: string): readonly KeyForm[] {
    return this.#updater.rules.keyForms.get(policy) ?? [];
  }

  /** Undefined unless the policy is counted by a credential. */
  hasherOf(policy: string): KeyHasher | undefined {
    return this.#updater.rules.hashers?.get(policy);
  }

  /** Returns the form in which a key is stored and shown. */
  hashKey(policy: string, key: string): string {
    return this.hasherOf(policy)?.ofKey(key) ?? key;
  }

  /** The same for the key of an override, which may be a pattern. */
  hashOverrideKey(policy: string, key: string): string {
    return this.hasherOf(policy)?.ofOverride(key) ?? key;
  }

  /** Returns the file's definition of a policy, or of its override for `key`; null if it has none. */
  inFile(policy: string, key: string | undefined): ChangeValue {
    return definitionIn(this.#table.fileOf(policy), key);
  }

  /** Returns the values that the file has for the settings of a key, also if they have ended. */
  valuesInFile(policy: string, key: string): OverrideDefinition[] {
    return splitOverride((this.inFile(policy, key) as OverrideDefinition | null) ?? {});
  }

  /** Returns the policies of this node's own file, by name. Later reloads do not change the result. */
  listFile(): Map<string, FilePolicy> {
    const policies = new Map<string, FilePolicy>();
    for (const { name, file } of this.#table.builds.values()) {
      if (file !== undefined && isConfigured(file)) policies.set(name, file);
    }
    return policies;
  }

  /** Returns a published policy, unless the file replaces it. It also `differs` if this node uses other options. */
  publishedPolicyOf(name: string): PublishedPolicy | undefined {
    const published = this.published.get(name);
    const file = this.#table.fileOf(name);
    if (published === undefined || isConfigured(file)) return undefined;
    const isInUse = file?.published?.options === published.options;
    return isInUse ? published : { ...published, differs: true };
  }

  /** Returns the cells of a key that have a value now, with the present ids of the limits. */
  cellsOf(policy: string, key: string): Cell[] {
    const cells = this.#options.log.cellsOf(policy, key, this.#clock.nowMs());
    return this.byName.get(policy)?.adaptCells(cells) ?? cells;
  }

  /** Returns a key as it would be after a change. Undefined if the policy does not exist. */
  tryCells(policy: string, key: string, cells: Cells): Trial | undefined {
    const build = this.#table.builds.get(policy);
    return build?.policy && tryCells(build, key, cells, this.#clock.nowMs());
  }

  /** Returns the override that the key of an override has now, apart from any block. It may be that of a pattern. */
  findBelowBlocks(policy: string, key: string): ChangedOverride | undefined {
    const nowUs = US_PER_MS * this.#clock.nowMs();
    return this.byName.get(policy)?.overrides.findBelowBlocks(unmarkExact(key), nowUs)?.options;
  }

  /** Returns the change that has set the override in force for a key; undefined if it is from the file. */
  findChange(policy: string, key: string): Change | undefined {
    const [first] = this.byName.get(policy)?.overrides.chainOf(key) ?? [];
    return first?.layer?.change as Change | undefined;
  }

  /** See PolicyUpdater.validatePolicy(). */
  validatePolicy(name: string, value: ChangeValue): Steps {
    return this.#updater.validatePolicy(name, value);
  }

  /** @throws TidegateError INVALID_OPTION if the policy or its frontends do not accept this value for a key. */
  validateValue(policy: string, override: ChangedOverride): void {
    this.byName.get(policy)?.checkValue(this.#updater.rules, override);
  }

  // Updates in slices

  /** Brings the policies up to date with the log, for these targets. */
  apply(targets: readonly ChangeTarget[]): Promise<unknown> {
    return this.#queue.run(this.#updater.applyTargets(targets));
  }

  /**
   * Replaces the policies of the file, and returns the names of those that differ.
   * @throws TidegateError INVALID_OPTION if one does not fit the running service. Nothing is changed then.
   */
  async setFile(configuration: PolicyFile, rules: PolicyRules): Promise<string[]> {
    const changed = await this.#queue.run(this.#updater.reload(configuration.policies, rules));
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
    const shown: PublishedPolicies = isShown ? published : new Map();
    const problems = await this.#queue.run(this.#updater.replacePublished(shown));
    return problems ?? [];
  }

  /**
   * Removes overrides that have ended, so that an override of the file for the same key applies again. Resolves when
   * the policies fit the present time.
   */
  expire(): Promise<void> {
    if (this.#clock.noticeSetBack()) {
      // Overrides that had ended may be in force again.
      this.apply(Array.from(this.#table.builds.keys(), (policy) => ({ kind: "policy", policy })));
    }
    if (this.#updater.findDueBuilds().length > 0) this.#queue.run(this.#updater.expire());
    return this.#queue.untilIdle();
  }

  /** Resolves when no update is running. Later ones are ignored. */
  stop(): Promise<void> {
    return this.#queue.stop();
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

  /** Call it when the code has changed the override of a key. Does nothing if the code's own policy is in force. */
  copyFromCode(name: string, key: string): void {
    // A build in progress may have passed this key already.
    this.#queue.finishRunning();
    const build = this.#table.builds.get(name);
    if (build?.policy?.change === undefined) return;

    try {
      build.policy.copyFromCode(build.file!, key);
    } catch {
      // The operator's edit of the policy conflicts with this override. A new build rejects that edit.
      this.#rebuildCode(name, build.file);
    }
  }

  /** @throws TidegateError as Limiter.deletePolicy(). */
  deleteCode(name: string): void {
    this.#queue.runNow(() => this.#updater.deleteCode(name));
  }

  #rebuildCode(name: string, file: FilePolicy | undefined): void {
    this.#queue.runNow(() => this.#updater.replaceCode(name, file));
  }
}
