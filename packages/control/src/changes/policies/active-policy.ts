// Keeps the overrides of one version of a policy up to date, as changes arrive and expire. If the definition of the
// policy changes, policy-build.ts creates a new ActivePolicy instead.
//
// The policy is written in the file or in an application's code. On top of that, an operator can change two things for
// a key: its plan, and an exception such as a block or a higher limit.

import type { Steps } from "../../base/slices.ts";
import { endOf } from "../change.ts";
import type { ChangeLog } from "../change-log.ts";
import type { ChangeProblems } from "../change-problems.ts";
import { untilOf } from "../definitions.ts";
import { type FilePolicy, isFromApplication } from "../file-policies.ts";
import { overriddenKeys } from "../layers.ts";
import type { PolicyRules } from "../policy-rules.ts";
import { findKeyChanges, type OverrideScope, resolveOverrides } from "./key-overrides.ts";
import type { LivePolicy } from "./live-policy.ts";

/** The limiter's times are in microseconds. */
const US_PER_MS = 1_000;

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
    yield* active.#updateChangedKeys();
    yield* active.update(keysOverriddenInCode(scope.file));

    if (isFromApplication(scope.file)) {
      scope.policy.setPrecedenceRule((pattern, key, nowUs) =>
        active.#losesToWiderBlock(pattern, key, nowUs),
      );
    }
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
      this.problems.clear(key);
      const overrides = resolveOverrides(this, key, nowMs);
      this.policy.setOverride(key, overrides);

      for (const override of overrides) this.#expectEnd(untilOf(override));
      // A rejected change ends too, and so does its problem.
      const { plans, exceptions } = findKeyChanges(this, key, nowMs);
      for (const change of [...plans, ...exceptions]) this.#expectEnd(endOf(change));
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
    return this.update(overriddenKeys(this.log.latestIn(this.name)));
  }

  #expectEnd(ms: number): void {
    this.#nextEndMs = Math.min(this.#nextEndMs, ms);
  }

  /**
   * Whether an override from the code must give way to an operator's block of a wider pattern. Normally the most
   * specific override wins, so the code's limit for "user:ada" would beat a block of "user:*".
   */
  #losesToWiderBlock(pattern: string, key: string, nowUs: number): boolean {
    const nowMs = nowUs / US_PER_MS;
    const isBlockedByOperator = this.policy.compiled.overrides.someMatch(
      key,
      (match) =>
        match.blocked === true &&
        match.key !== pattern &&
        findKeyChanges(this, match.key, nowMs).exceptions.length > 0,
    );
    if (!isBlockedByOperator) return false;

    // If the operator has changed the specific override too, that is a deliberate exception.
    const { plans, exceptions } = findKeyChanges(this, pattern, nowMs);
    return plans.length + exceptions.length === 0;
  }
}

/** Returns the keys for which an application's code has an override, or had one in its options. */
function* keysOverriddenInCode(file: FilePolicy | undefined): Generator<string> {
  if (file?.code === undefined) return;
  // setOverride() may have removed these.
  for (const { key } of file.overrides.values()) yield key;
  for (const { options } of file.code.entries()) yield options.key;
}
