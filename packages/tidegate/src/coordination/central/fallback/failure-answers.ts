// Decides requests by their policy's `onStoreFailure`, when the store does not answer, and those that are shed.

import { combineDecisions } from "../../../decisions/combine.ts";
import { type Decision, withCrossed, withoutStoreFields } from "../../../decisions/decision.ts";
import { createFailClosed, createFailOpen } from "../../../decisions/store-failure.ts";
import { isUnavailable, TidegateError } from "../../../errors.ts";
import { isNever, type Policy } from "../../../policy/policy.ts";
import { hasFallback } from "../../../policy/policy-options.ts";
import { shareOfPolicy } from "../../../policy/shares/node-share.ts";
import type { Clock } from "../../../ports/clock.ts";
import { nameOfKey, partsOf } from "../../../ports/parts.ts";
import type { Command, Operation, Outcome, Part, TakeCommand } from "../../../ports/store.ts";
import type { InMemory } from "../../../stores/memory/memory-store.ts";
import { isLifted, liftBlock, withoutBlock } from "./lifted-blocks.ts";

/** Time to retry, if the next call to the store is not scheduled. */
const RETRY_MS = 1_000;

/** A command that changes a key, or units and permits that were taken earlier. */
export type ChangeCommand = Exclude<Command, TakeCommand>;

export class FailureAnswers {
  readonly #memory: InMemory;
  readonly #clock: Clock;
  readonly #nodes: (policy: Policy) => number;

  /** @param nodes returns the number of nodes that have a policy. */
  constructor(memory: InMemory, clock: Clock, nodes: (policy: Policy) => number) {
    this.#memory = memory;
    this.#clock = clock;
    this.#nodes = nodes;
  }

  /**
   * Decides a request by the policy's `onStoreFailure`.
   * @param retryMs milliseconds until the store is asked again; 0 if unknown.
   */
  decide(operation: Operation, part: Part, retryMs: number): Decision {
    const { policy, key, cost } = part;
    if (!countsHere(policy)) return this.#answer(policy, key, cost, retryMs);
    const decision = this.#memory[operation](this.#ownParts([part])[0]!);
    return this.#asFallback(policy, decision);
  }

  /** Allows all parts or none. Parts under "local" and "share" are counted in memory, the others are not counted. */
  take(take: TakeCommand, retryMs: number): Outcome {
    const now = this.#clock.now();
    const decisions = take.parts.map((part) => {
      const { policy, key, cost } = part;
      if (!countsHere(policy)) return this.#answer(policy, key, cost, retryMs);
      return isNever(policy, cost) ? this.decide("peek", part, retryMs) : undefined;
    });
    const isDenied = decisions.some((decision) => decision?.allowed === false);
    const hasOwn = take.parts.some(({ policy }) => countsHere(policy));
    if (isDenied && hasOwn && take.chargeDenied) this.#inMemory(take, decisions);
    if (isDenied || !hasOwn) return uncountedOutcome(decisions, now);
    const outcome = this.#inMemory(take, decisions);
    const receipts = outcome.receipts.map((receipt) => receipt && { ...receipt, isFallback: true });
    return { ...outcome, receipts };
  }

  /** Changes units or permits that were taken in memory. Undefined if the store must get the command. */
  change(command: ChangeCommand): Outcome | undefined {
    if (!partsOf(command).some(({ policy }) => countsHere(policy))) return undefined;
    if (command.kind === "give")
      return command.receipt?.isFallback ? this.#inMemory(command) : undefined;
    // Before the store is asked, so that the block holds here even if the store is down.
    if (command.kind === "block") this.#inMemory(command);
    if (!("parts" in command)) return undefined;
    const others = command.parts.map(({ policy, key }) =>
      countsHere(policy) ? undefined : this.#answer(policy, key, 0, 0),
    );
    const outcome = this.#inMemory(command, others);
    return outcome.done ? outcome : undefined;
  }

  /** Refunds or resets in memory, in place of the store. Undefined for other commands, and unless under "local". */
  changeAlone(command: ChangeCommand): Outcome | undefined {
    const isRefund = command.kind === "give" && command.takenAt === Number.POSITIVE_INFINITY;
    const isWholeReset = command.kind === "reset" && command.only === undefined;
    if (!isRefund && !isWholeReset) return undefined;
    return command.part.policy.onStoreFailure === "local" ? this.#inMemory(command) : undefined;
  }

  /**
   * Receives a decision of the store. If it allows the key, a block in memory ends.
   * @param askedAt when the store was called.
   */
  observe(policy: Policy, key: string, { allowed, shadow }: Decision, askedAt: number): void {
    if (allowed && !shadow && countsHere(policy)) liftBlock(this.#memory, policy, key, askedAt);
  }

  /** Resets or unblocks a key in memory. */
  reset(command: Extract<Command, { kind: "reset" | "unblock" }>): void {
    if (countsHere(command.part.policy)) this.#inMemory(command);
  }

  #answer(policy: Policy, key: string, cost: number, retryMs: number): Decision {
    const now = this.#clock.now();
    return policy.onStoreFailure === "deny"
      ? createFailClosed(policy, key, cost, now, retryMs || RETRY_MS)
      : createFailOpen(policy, key, cost, now);
  }

  /**
   * Runs a command in memory, for its parts under "local" and "share".
   * @param others by part, the decisions for the other policies.
   */
  #inMemory(command: Command, others: Outcome["decisions"] = []): Outcome {
    const all = partsOf(command);
    const parts = this.#ownParts(all);
    const localCommand =
      "parts" in command ? { ...command, parts } : { ...command, part: parts[0]! };
    const outcome = this.#memory.run(localCommand);
    let count = 0;
    const positions = all.map(({ policy }) => (countsHere(policy) ? count++ : -1));
    const decisions = positions.map((position, index) =>
      position < 0
        ? others[index]!
        : this.#asFallback(all[index]!.policy, outcome.decisions[position]!),
    );
    const receipts =
      outcome.receipts.length === 0 ? [] : positions.map((at) => outcome.receipts[at]);
    return { ...outcome, decision: combineDecisions(decisions), decisions, receipts };
  }

  /** Returns the parts that this node counts alone, with the limits that it applies to them. */
  #ownParts(all: readonly Part[]): Part[] {
    const parts = all.filter(({ policy }) => countsHere(policy));
    // The units of a key share their block.
    const lifted = parts.filter((part) => isLifted(this.#memory, part)).map(nameOfKey);
    return parts.map((part) => {
      const { policy } = part;
      if (policy.onStoreFailure === "share")
        return { ...part, policy: shareOfPolicy(policy, this.#nodes(policy), part.cost) };
      return lifted.includes(nameOfKey(part)) ? { ...part, policy: withoutBlock(policy) } : part;
    });
  }

  #asFallback(policy: Policy, decision: Decision): Decision {
    const shown =
      policy.onStoreFailure === "share"
        ? withinShare(decision, shareOfPolicy(policy, this.#nodes(policy)))
        : decision;
    // Drop threshold crossings, because this node's count is only a part of the key's count.
    return { ...withCrossed(withoutStoreFields(shown)), source: "fallback" };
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

function countsHere({ onStoreFailure }: Policy): boolean {
  return hasFallback(onStoreFailure);
}

/** Returns a decision with the numbers of the share itself, without the room for a large cost. */
function withinShare(decision: Decision, share: Policy): Decision {
  const limit = share.limits[share.limitNames.indexOf(decision.limitName)]?.limit;
  if (limit === undefined || decision.limit <= limit) return decision;
  const used = decision.limit - decision.remaining;
  return { ...decision, limit, remaining: Math.max(limit - used, 0) };
}
