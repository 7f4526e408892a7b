// Builds one policy from the file and the run-time changes. Changes that do not fit are recorded as problems.

import type { OverrideOptions } from "tidegate";
import { canonicalKey } from "tidegate/internal/options";
import { messageOf } from "tidegate/internal/platform";
import type { Steps } from "../base/timers.ts";
import { type Change, type ChangeLog, endOf } from "./change-log.ts";
import { defineOverride, type PolicyDefinition, untilOf } from "./definitions.ts";
import type { FilePolicy } from "./file-policies.ts";
import {
  findHidden,
  isAboutOverride,
  isBlockedSince,
  layered,
  optionsOf,
  overriddenKeys,
  policyUnder,
} from "./layers.ts";
import type { LivePolicy } from "./live-policy.ts";
import { removedIds } from "./policy-edits.ts";
import { findMisfit, type PolicyRules } from "./policy-rules.ts";

export interface BuildContext {
  readonly log: ChangeLog;
  nowMs(): number;
  /** @throws TidegateError INVALID_OPTION if the definition does not fit the running service. */
  compile(build: PolicyBuild, definition: PolicyDefinition, change?: Change): LivePolicy;
}

interface ChangeProblem {
  readonly text: string;
  /** Whether the change is not in force. */
  readonly isRejected: boolean;
}

/** The changes of one key: that of its plan, and that of its other override. */
interface KeyChanges {
  readonly plan: Change | undefined;
  readonly other: Change | undefined;
}

/** The maximum number of problems recorded for one policy. Further ones are found when it is built again. */
const MAX_PROBLEMS = 1_000;
/** The key in `problems` for a problem of the whole policy. */
const WHOLE_POLICY = "";

export class PolicyBuild {
  readonly name: string;
  readonly file: FilePolicy | undefined;
  rules: PolicyRules;
  /** Undefined if neither the file nor a change defines the policy. */
  policy: LivePolicy | undefined;
  /** By canonical key. */
  readonly problems = new Map<string, ChangeProblem>();
  /** The earliest time at which an override or a problem may end. */
  nextEndMs = Number.POSITIVE_INFINITY;
  readonly #context: BuildContext;

  /** Call build() next. */
  constructor(
    context: BuildContext,
    { name, file, rules }: Pick<PolicyBuild, "name" | "file" | "rules">,
  ) {
    this.#context = context;
    this.name = name;
    this.file = file;
    this.rules = rules;
  }

  /** @throws TidegateError INVALID_OPTION if the file is new, and does not fit the running service. */
  *build(isNewFile = false): Steps<this> {
    const { name, file, rules } = this;
    const { log, compile } = this.#context;
    // A new file must work alone, even if a change replaces its policy for now.
    const ofNewFile = isNewFile && file ? yield* this.#prepare(file.definition, rules) : undefined;
    this.policy = (yield* this.#prepareChanged()) ?? ofNewFile;
    // The frontends have already checked an older file.
    if (file !== undefined)
      this.policy ??= yield* compile(this, file.definition).addOverridesOf(file);
    // Overrides of the file may have ended.
    if (file?.overrides.size) this.nextEndMs = 0;
    if (this.policy === undefined) yield* this.#reportOrphans();
    else {
      yield* this.update(overriddenKeys(log.latestIn(name)));
      yield* this.update(this.#keysOfCode());
      if (file?.code || file?.published)
        this.policy.compiled.overrides.yields = this.#yieldsToBlock.bind(this);
    }
    return this;
  }

  /** @throws TidegateError INVALID_OPTION if a new definition does not work with the overrides in force. */
  *checkDefinition(definition: PolicyDefinition, rules: PolicyRules): Steps {
    const policy = yield* this.#prepare(definition, rules);
    if (this.policy === undefined) return;
    const nowMs = this.#context.nowMs();
    for (const change of this.#context.log.latestIn(this.name)) {
      // A rejected override must not prevent the new definition.
      const isRejected = this.problems.get(canonicalKey(change.key ?? ""))?.isRejected;
      if (isAboutOverride(change) && endOf(change) > nowMs && !isRejected)
        policy.checkOverride(rules, policy.follow(optionsOf(change), change));
      yield;
    }
  }

  /** Whether the policy can stay as it is under new rules. A rejected change may fit these, so it needs a new build. */
  *canStayUnder(rules: PolicyRules): Steps<boolean> {
    if (this.policy === undefined || this.problems.size > 0) return false;
    try {
      yield* this.policy.checkFrontends(rules, this.file);
      return true;
    } catch {
      return false;
    }
  }

  /** Whether an override of the code fits the policy in force. A change may have removed its plan. */
  fits(override: OverrideOptions): boolean {
    try {
      if (this.policy!.change !== undefined)
        this.policy!.checkOverride(this.rules, this.policy!.follow(override, this.file));
      return true;
    } catch {
      return false;
    }
  }

  /** Returns the changes in force for a key. */
  changesOf(key: string, nowMs: number): KeyChanges {
    const { log } = this.#context;
    return {
      plan: log.inForce({ kind: "plan", policy: this.name, key }, nowMs),
      other: log.inForce({ kind: "override", policy: this.name, key }, nowMs),
    };
  }

  /** Gives each key the override of its last changes, or else that of the file. */
  *update(keys: Iterable<string>): Steps {
    const nowMs = this.#context.nowMs();
    for (const key of keys) {
      this.problems.delete(canonicalKey(key));
      const overrides = this.#overridesFrom(nowMs, key);
      this.policy!.setOverride(key, overrides);
      for (const override of overrides) this.#wakeAt(untilOf(override));
      // A change that does not fit ends too, and so does its problem.
      for (const change of Object.values(this.changesOf(key, nowMs)))
        if (change !== undefined) this.#wakeAt(endOf(change));
      yield;
    }
  }

  /** Updates the keys whose override has ended, and those with a problem. */
  *expire(): Steps {
    const nowMs = this.#context.nowMs();
    const keys = [...this.problems.keys()].filter((key) => key !== WHOLE_POLICY);
    this.nextEndMs = Number.POSITIVE_INFINITY;
    for (const { options, untilUs } of this.policy!.overrides.entries()) {
      if (untilUs <= 1_000 * nowMs) keys.push(options.key);
      else this.#wakeAt(untilUs / 1_000);
      yield;
    }
    yield* this.update(keys);
  }

  *#keysOfCode(): Generator<string> {
    if (this.file?.code === undefined) return;
    // setOverride() may have removed these.
    for (const { key } of this.file.overrides.values()) yield key;
    for (const { options } of this.file.code.entries()) yield options.key;
  }

  /** Returns a policy with the overrides of the file, if it fits the running service and its frontends. */
  *#prepare(definition: PolicyDefinition, rules: PolicyRules, change?: Change): Steps<LivePolicy> {
    const policy = this.#context.compile(this, definition, change);
    yield* policy.addOverridesOf(this.file);
    yield* policy.checkFrontends(rules, this.file);
    return policy;
  }

  /** Returns the policy that a change has set; undefined if there is none, or if it does not fit. */
  *#prepareChanged(): Steps<LivePolicy | undefined> {
    const change = this.#context.log.latest({ kind: "policy", policy: this.name });
    if (!change?.isSet) return undefined;
    try {
      const definition = policyUnder(change.after, this.file?.definition);
      if (definition === undefined) throw new Error(`policy ${this.name} no longer exists`);
      const policy = yield* this.#prepare(definition, this.rules, change);
      this.#report(
        WHOLE_POLICY,
        findHidden(change, this.file) ?? (yield* this.#findUnmatched(policy)),
      );
      return policy;
    } catch (error) {
      this.#reject(change, error);
      return undefined;
    }
  }

  /** Describes an override of the file or the code whose limit a change of the policy has removed. */
  *#findUnmatched(changed: LivePolicy): Steps<string | undefined> {
    if (this.file === undefined) return undefined;
    const { definition, code, overrides } = this.file;
    const removed = removedIds(definition, changed.definition);
    if (removed.length === 0) return undefined;
    for (const item of code?.entries() ?? overrides.values()) {
      const override = changed.follow("options" in item ? item.options : item, this.file);
      const id = removed.find((id) => changed.lacks(override).includes(`limit "${id}"`));
      if (id !== undefined)
        return (
          `change #${changed.change!.revision} removes the limit "${id}" of policy ${this.name}, so the override ` +
          `for ${JSON.stringify(override.key)} replaces nothing; edit that override, or undo the change`
        );
      yield;
    }
    return undefined;
  }

  /** Returns a key's current override and those that follow as each one expires, so that no gap loses its plan. */
  #overridesFrom(ms: number, key: string): OverrideOptions[] {
    const written = this.#writtenAt(ms, key);
    const first = this.#join(
      written && this.policy!.follow(written, this.file),
      this.changesOf(key, ms),
    );
    if (first?.until === undefined) return first ? [first] : [];
    return [first, ...this.#overridesFrom(untilOf(first), key)];
  }

  /** Returns the override that the file or the code has for a key. */
  #writtenAt(ms: number, key: string): OverrideOptions | undefined {
    if (this.file?.code === undefined) {
      const inFile = this.file?.overrides.get(canonicalKey(key));
      return inFile && untilOf(inFile) > ms ? inFile : undefined;
    }
    const entry = this.file.code.getAt(key, 1_000 * ms);
    if (entry === undefined || entry.isOption) return entry?.options;
    // It may have been set while this build ran. LivePolicies.updateCode() then builds the policy again.
    return this.fits(entry.options) ? entry.options : undefined;
  }

  /**
   * Whether an override from the code must give way to an operator's block of a wider pattern. Normally the most
   * specific override wins, which would lift that block.
   */
  #yieldsToBlock(pattern: string, key: string, nowUs: number): boolean {
    const nowMs = nowUs / 1_000;
    const isBlocked = this.policy!.compiled.overrides.someMatch(
      key,
      (match) =>
        match.blocked === true &&
        match.key !== pattern &&
        this.changesOf(match.key, nowMs).other !== undefined,
    );
    if (!isBlocked) return false;
    const { plan, other } = this.changesOf(pattern, nowMs);
    return plan === undefined && other === undefined;
  }

  /** Returns the override that results from the file's and from those changes that fit. */
  #join(written: OverrideOptions | undefined, changes: KeyChanges): OverrideOptions | undefined {
    const plan = changes.plan && this.#validateOverride(changes.plan);
    const inFile = written?.blocked && this.file!.overrides.get(canonicalKey(written.key));
    const isBlocked =
      inFile && changes.other && isBlockedSince(changes.other, defineOverride(inFile));
    const other = isBlocked ? undefined : changes.other && this.#validateOverride(changes.other);
    const joined = layered(written, plan, other);
    try {
      // The limits were not checked with this plan yet.
      if (plan && joined!.limits) this.policy!.checkOverride(this.rules, joined!);
      return joined;
    } catch (error) {
      this.#reject(changes.plan!, error);
      return layered(written, undefined, other);
    }
  }

  /**
   * Returns the override that a change sets, or undefined if it does not fit the policy. Reports a problem in that
   * case, and also if no forward auth endpoint or Envoy rule builds its key.
   */
  #validateOverride(change: Change): OverrideOptions | undefined {
    const override = this.policy!.follow(optionsOf(change), change);
    const { key, plan } = override;
    // A reload may remove the plan of 100,000 keys. An error for each would hold up all changes for seconds.
    const { plans = {} } = this.policy!.definition;
    if (this.problems.size >= MAX_PROBLEMS && plan && !Object.hasOwn(plans, plan)) return undefined;
    try {
      this.policy!.checkOverride(this.rules, override);
    } catch (error) {
      this.#reject(change, error);
      return undefined;
    }
    const misfit = findMisfit(this.rules.keyForms.get(this.name), key, true);
    const unreached = misfit && `change #${change.revision} has no effect on ${misfit}`;
    const gone = this.policy!.lacks(override).find((name) => !change.adds?.includes(name));
    const stale =
      gone &&
      `change #${change.revision} overrides the ${gone}, which policy ${this.name} no longer has; edit or undo it`;
    this.#report(key, findHidden(change, this.file) ?? unreached ?? stale);
    return override;
  }

  /** Reports the overrides of a policy that no longer exists. */
  *#reportOrphans(): Steps {
    const nowMs = this.#context.nowMs();
    let count = 0;
    for (const change of this.#context.log.latestIn(this.name)) {
      if (change.key !== undefined && endOf(change) > nowMs) {
        count += 1;
        this.#wakeAt(endOf(change));
      }
      yield;
    }
    const problem =
      `policy ${this.name} no longer exists, so its blocks and overrides (${count}) have no effect; restore it, ` +
      "or find them with `tidegate changes`, add them to the new policy, and undo the old ones";
    // "**" cannot collide with the key of an override.
    if (count > 0) this.#report("**", problem);
  }

  #wakeAt(ms: number): void {
    this.nextEndMs = Math.min(this.nextEndMs, ms);
  }

  #reject({ revision, key = WHOLE_POLICY }: Change, error: unknown): void {
    this.#report(
      key,
      `change #${revision} could not be applied and should be undone: ${messageOf(error)}`,
      true,
    );
  }

  #report(key: string, text: string | undefined, isRejected = false): void {
    if (text !== undefined && this.problems.size < MAX_PROBLEMS)
      this.problems.set(canonicalKey(key), { text, isRejected });
  }
}
