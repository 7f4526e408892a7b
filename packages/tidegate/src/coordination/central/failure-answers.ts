// Decides requests by their policy's `onStoreFailure`, when the store does not answer, and those that are shed.

import { combineDecisions } from "../../decisions/combine.ts";
import { type Decision, withCrossed, withoutStoreFields } from "../../decisions/decision.ts";
import { createFailClosed, createFailOpen } from "../../decisions/store-failure.ts";
import { isUnavailable, TidegateError } from "../../errors.ts";
import { isNever, type Policy, shareOfPolicy } from "../../policy/policy.ts";
import { hasFallback } from "../../policy/policy-options.ts";
import type { Clock } from "../../ports/clock.ts";
import { partsOf } from "../../ports/parts.ts";
import type {
  Command,
  LeaseCommand,
  LocalStore,
  Outcome,
  Part,
  TakeCommand,
} from "../../ports/store.ts";

/** Time to retry, if the next call to the store is not scheduled. */
const RETRY_MS = 1_000;

/** A command that changes a key, or units and permits that were taken earlier. */
export type ChangeCommand = Exclude<Command, TakeCommand | LeaseCommand>;

export class FailureAnswers {
  readonly #memory: LocalStore;
  readonly #clock: Clock;
  readonly #nodes: () => number;

  /** @param nodes returns the number of nodes that share each limit. */
  constructor(memory: LocalStore, clock: Clock, nodes: () => number) {
    this.#memory = memory;
    this.#clock = clock;
    this.#nodes = nodes;
  }

  /**
   * Decides a request by the policy's `onStoreFailure`.
   * @param retryMs milliseconds until the store is asked again; 0 if unknown.
   */
  decide({ policy, key, cost }: Part, consume: boolean, retryMs: number): Decision {
    if (!isLocal(policy)) return this.#answer(policy, key, cost, retryMs);
    const decision = this.#memory.decide(this.#shareOf(policy), key, cost, consume);
    return asFallback(decision, isNever(policy, cost) ? null : retryMs);
  }

  /** Allows all parts or none. Parts of `local` policies are counted in memory, the others are not counted. */
  take(take: TakeCommand, retryMs: number): Outcome {
    const now = this.#clock.now();
    const decisions = take.parts.map((part) => {
      const { policy, key, cost } = part;
      if (!isLocal(policy)) return this.#answer(policy, key, cost, retryMs);
      return isNever(policy, cost) ? this.decide(part, false, retryMs) : undefined;
    });
    const isDenied = decisions.some((decision) => decision?.allowed === false);
    const hasOwn = take.parts.some(({ policy }) => isLocal(policy));
    if (isDenied && hasOwn && take.chargeDenied) this.#inMemory(take, decisions);
    if (isDenied || !hasOwn) return uncountedOutcome(decisions, now);
    const outcome = this.#inMemory(take, decisions, retryMs);
    const receipts = outcome.receipts.map((receipt) => receipt && { ...receipt, isFallback: true });
    return { ...outcome, receipts };
  }

  /** Changes units or permits that were taken in memory. Undefined if the store must get the command. */
  change(command: ChangeCommand): Outcome | undefined {
    if (!partsOf(command).some(({ policy }) => isLocal(policy))) return undefined;
    if (command.kind === "give")
      return command.receipt?.isFallback ? this.#inMemory(command) : undefined;
    // Before the store is asked, so that the block holds here even if the store is down.
    if (command.kind === "block") this.#inMemory(command);
    if (!("parts" in command)) return undefined;
    const others = command.parts.map(({ policy, key }) =>
      isLocal(policy) ? undefined : this.#answer(policy, key, 0, 0),
    );
    const outcome = this.#inMemory(command, others);
    return outcome.done ? outcome : undefined;
  }

  /** Clears a key in memory. */
  reset(command: Extract<Command, { kind: "reset" }>): void {
    if (isLocal(command.part.policy)) this.#inMemory(command);
  }

  #answer(policy: Policy, key: string, cost: number, retryMs: number): Decision {
    const now = this.#clock.now();
    return policy.onStoreFailure === "deny"
      ? createFailClosed(policy, key, cost, now, retryMs || RETRY_MS)
      : createFailOpen(policy, key, cost, now);
  }

  /**
   * Runs a command in memory, for its parts of `local` policies.
   * @param others by part, the decisions for the other policies.
   */
  #inMemory(command: Command, others: Outcome["decisions"] = [], retryMs = 0): Outcome {
    const all = partsOf(command);
    const parts = all
      .filter(({ policy }) => isLocal(policy))
      .map((part) => ({ ...part, policy: this.#shareOf(part.policy) }));
    const localCommand =
      "parts" in command ? { ...command, parts } : { ...command, part: parts[0]! };
    const outcome = this.#memory.run(localCommand);
    let count = 0;
    const positions = all.map(({ policy }) => (isLocal(policy) ? count++ : -1));
    const decisions = positions.map((position, index) =>
      position < 0 ? others[index]! : asFallback(outcome.decisions[position]!, retryMs),
    );
    const receipts =
      outcome.receipts.length === 0 ? [] : positions.map((at) => outcome.receipts[at]);
    return { ...outcome, decision: combineDecisions(decisions), decisions, receipts };
  }

  #shareOf(policy: Policy): Policy {
    return policy.onStoreFailure === "share" ? shareOfPolicy(policy, this.#nodes()) : policy;
  }
}

/** Denies parts that were shed under overload, whatever their policies' `onStoreFailure` is. */
export function shed(parts: readonly Part[], now: number): Outcome {
  const decisions = parts.map(({ policy, key, cost }): Decision => {
    return { ...createFailClosed(policy, key, cost, now, RETRY_MS), source: "overload" };
  });
  return uncountedOutcome(decisions, now);
}

/** Returns the outcome of a take that no store has counted. */
export function uncountedOutcome(decisions: Outcome["decisions"], at: number): Outcome {
  const decision = combineDecisions(decisions.filter((decision) => decision !== undefined));
  const receipts = decisions.map(() => undefined);
  return { decision, decisions, done: decision.allowed, receipts, at };
}

/** The fallback of a change, which only the store can make. */
export function throwUnavailable(_request: unknown, error: Error): never {
  if (isUnavailable(error)) throw error;
  const message = `the store gave ${error.message}; it may still process the request`;
  throw new TidegateError("STORE_UNAVAILABLE", message, { cause: error });
}

function isLocal({ onStoreFailure }: Policy): boolean {
  return hasFallback(onStoreFailure);
}

/**
 * Marks a decision as a fallback. A cost above this node's share may still be within the whole limit. It then gets a
 * time to retry instead of "never".
 * @param retryMs milliseconds until the store is asked again; 0 if unknown, null if the cost exceeds the whole limit.
 */
function asFallback(decision: Decision, retryMs: number | null): Decision {
  const beyond = decision.retryAfterMs === null && retryMs !== null;
  return {
    // The count of this node is not that of the key.
    ...withCrossed(withoutStoreFields(decision)),
    retryAfterMs: beyond ? retryMs || RETRY_MS : decision.retryAfterMs,
    source: "fallback",
  };
}
