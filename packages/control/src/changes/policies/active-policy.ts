// Keeps the overrides of one version of a policy up to date, as changes arrive and expire. If the definition of the
// policy changes, policy-build.ts creates a new ActivePolicy instead.

import type { Steps } from "../../base/slices.ts";
import type { ChangeLog } from "../change-log.ts";
import type { ChangeProblems } from "../change-problems.ts";
import { untilOf } from "../definitions.ts";
import type { FilePolicy } from "../file-policies.ts";
import type { PolicyRules } from "../policy-rules.ts";
import { applyKeyChanges, type OverrideScope, US_PER_MS } from "./key-overrides.ts";
import type { LivePolicy } from "./live-policy.ts";

/** LivePolicy holds the compiled limits and overrides. This class decides which overrides it gets, and when. */
export class ActivePolicy implements OverrideScope {
  // The public fields are the scope in which key-overrides.ts resolves a key.
  readonly name: string;
  readonly policy: LivePolicy;
  readonly file: FilePolicy | undefined;
  readonly log: ChangeLog;
  readonly problems: ChangeProblems;
  #rules: PolicyRules;
  #nextEndMs: number;
  readonly #nowMs: () => number;

  /** @param scope its policy already has the overrides of the file. */
  static *create(scope: OverrideScope, nowMs: () => number): Steps<ActivePolicy> {
    const active = new ActivePolicy(scope, nowMs);
    const hasher = scope.rules.hashers?.get(active.name);
    if (hasher !== undefined) scope.policy.compiled.overrides.alias = hasher.alias;
    // The table of an application's code outlives this object, and may have changes that the log has dropped since.
    yield* active.update(scope.policy.overrides.changedKeys());
    yield* active.#updateChangedKeys();
    return active;
  }

  private constructor({ policy, file, log, rules, problems }: OverrideScope, nowMs: () => number) {
    this.name = policy.name;
    this.policy = policy;
    this.file = file;
    this.log = log;
    this.problems = problems;
    this.#rules = rules;
    this.#nowMs = nowMs;
    // Overrides of the file may have ended already. The first call of expire() finds them.
    this.#nextEndMs = file?.overrides.size ? 0 : Number.POSITIVE_INFINITY;
  }

  get rules(): PolicyRules {
    return this.#rules;
  }

  /** The earliest time at which an override or a problem may end. Call expire() then. */
  get nextEndMs(): number {
    return this.#nextEndMs;
  }

  /** Gives each key the override of its last changes, or else that of the file. */
  *update(keys: Iterable<string>): Steps {
    const nowMs = this.#nowMs();
    for (const key of keys) {
      // A rejected change ends too, and so does its problem.
      for (const { value } of applyKeyChanges(this, key, nowMs)) this.#expectEnd(untilOf(value));
      for (const { untilUs } of this.policy.overrides.chainOf(key))
        this.#expectEnd(untilUs / US_PER_MS);
      yield;
    }
  }

  /** Updates the keys whose override has ended, and those with a problem. */
  *expire(): Steps {
    const nowMs = this.#nowMs();
    const keys = this.problems.keys();
    this.#nextEndMs = Number.POSITIVE_INFINITY;
    for (const { options, untilUs } of this.policy.overrides.entries()) {
      if (untilUs <= US_PER_MS * nowMs) keys.push(options.key);
      else this.#expectEnd(untilUs / US_PER_MS);
      yield;
    }
    yield* this.update(keys);
  }

  /** Whether the policy needs no new build under new rules. With a problem it does: a rejected change may fit now. */
  *canStayUnder(rules: PolicyRules): Steps<boolean> {
    if (!this.problems.isEmpty) return false;
    const hasherIdIn = ({ hashers }: PolicyRules) => hashers?.get(this.name)?.id;
    if (hasherIdIn(rules) !== hasherIdIn(this.#rules)) return false;
    try {
      yield* this.policy.checkFrontends(rules, this.file);
      return true;
    } catch {
      return false;
    }
  }

  /** Checks the changes of all keys again, under new rules. */
  *setRules(rules: PolicyRules): Steps {
    this.#rules = rules;
    yield* this.#updateChangedKeys();
  }

  #updateChangedKeys(): Steps {
    return this.update(this.log.keysIn(this.name));
  }

  #expectEnd(ms: number): void {
    this.#nextEndMs = Math.min(this.#nextEndMs, ms);
  }
}
