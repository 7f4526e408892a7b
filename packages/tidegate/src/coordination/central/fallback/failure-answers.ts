// Answers in place of a shared store that is down, by each policy's `onStoreFailure`:
//
//   "allow", "deny"    a fixed answer, and nothing is counted
//   "local", "share"   this node counts in its memory, against the whole limit or its share of it
//
// A take charges several parts or none, and each part has its own policy. So one take may need both kinds of answer.

import type { Decision } from "../../../decisions/decision.ts";
import { createFailClosed, createFailOpen } from "../../../decisions/store-failure.ts";
import { isUnavailable, TidegateError } from "../../../errors.ts";
import { isNever, type Policy } from "../../../policy/policy.ts";
import type { Clock } from "../../../ports/clock.ts";
import { partsOf } from "../../../ports/parts.ts";
import type {
  Command,
  HeldCommand,
  Operation,
  Outcome,
  Part,
  TakeCommand,
} from "../../../ports/store.ts";
import type { InMemory } from "../../../stores/memory/memory-store.ts";
import { countsInMemory, FallbackCounts } from "./fallback-counts.ts";
import { DEFAULT_RETRY_MS, uncountedOutcome } from "./uncounted-outcomes.ts";

/** A command that decides no request, such as a refund, a settlement or a reset. */
export type ChangeCommand = Exclude<Command, TakeCommand>;

export class FailureAnswers {
  readonly #counts: FallbackCounts;
  readonly #clock: Clock;

  /** @param countNodes returns the number of nodes that have a policy. */
  constructor(memory: InMemory, clock: Clock, countNodes: (policy: Policy) => number) {
    this.#counts = new FallbackCounts(memory, countNodes);
    this.#clock = clock;
  }

  /** @param retryMs the time until the store is asked again; 0 if that is not scheduled. */
  decide(operation: Operation, part: Part, retryMs: number): Decision {
    return countsInMemory(part.policy)
      ? this.#counts.decide(operation, part)
      : this.#allowOrDeny(part, retryMs);
  }

  /** Like decide(), for a take. The fixed answers come first, and memory then decides the remaining parts. */
  take(take: TakeCommand, retryMs: number): Outcome {
    const now = this.#clock.now();
    const isAnyCounted = take.parts.some(({ policy }) => countsInMemory(policy));
    const fixedAnswers = take.parts.map((part) => this.#findFixedAnswer(part, retryMs));
    if (!isAnyCounted) return uncountedOutcome(fixedAnswers, now);

    const isAlreadyDenied = fixedAnswers.some((answer) => answer?.allowed === false);
    if (!isAlreadyDenied) return markReceipts(this.#counts.run(take, fixedAnswers));

    // A denied take charges nothing, unless its caller wants denials to count too.
    if (take.chargeDenied) this.#counts.run(take, fixedAnswers);
    return uncountedOutcome(fixedAnswers, now);
  }

  /** Returns a part's decision if no count can change it; undefined if it must be counted. This charges nothing. */
  #findFixedAnswer(part: Part, retryMs: number): Decision | undefined {
    if (!countsInMemory(part.policy)) return this.#allowOrDeny(part, retryMs);

    // A cost above the limit itself is denied at any count.
    return isNever(part.policy, part.cost) ? this.#counts.decide("peek", part) : undefined;
  }

  // Changes. The two try methods return undefined if memory has changed nothing, and the command is still to be done.

  /** Refunds, settles or extends units that were taken in memory, even if the store is back. */
  tryChangeOwnUnits(command: ChangeCommand): Outcome | undefined {
    if (!partsOf(command).some(({ policy }) => countsInMemory(policy))) return undefined;

    switch (command.kind) {
      case "give":
        return command.receipt?.isFallback ? this.#counts.run(command) : undefined;
      case "settle":
      case "extend":
        return this.#tryChangeReservation(command);
      default:
        return undefined;
    }
  }

  /** Makes a change that the store has failed to make. Memory does so for refunds, and for resets of a whole key. */
  tryChangeInOutage(command: ChangeCommand): Outcome | undefined {
    // A refund gives back the latest units, instead of those of a particular take.
    const isRefund = command.kind === "give" && command.takenAt === Number.POSITIVE_INFINITY;
    const isWholeReset = command.kind === "reset" && command.only === undefined;
    if (!isRefund && !isWholeReset) return undefined;

    return countsInMemory(command.part.policy) ? this.#counts.run(command) : undefined;
  }

  /** Applies a command to memory in addition to the store, so that its effect holds during an outage. */
  mirror(command: Extract<Command, { kind: "block" | "unblock" | "reset" }>): void {
    if (countsInMemory(command.part.policy)) this.#counts.run(command);
  }

  /** Receives a decision that the store was asked for at `askedAt`. If it allows the key, a block in memory ends. */
  observe(policy: Policy, key: string, { allowed, shadow }: Decision, askedAt: number): void {
    if (allowed && !shadow && countsInMemory(policy)) this.#counts.liftBlock(policy, key, askedAt);
  }

  #allowOrDeny({ policy, key, cost }: Part, retryMs = 0): Decision {
    const now = this.#clock.now();
    return policy.onStoreFailure === "deny"
      ? createFailClosed(policy, key, cost, now, retryMs || DEFAULT_RETRY_MS)
      : createFailOpen(policy, key, cost, now);
  }

  /** Only an attempt shows whether the reservation was made in memory. */
  #tryChangeReservation(command: HeldCommand): Outcome | undefined {
    const fixedAnswers = command.parts.map(({ policy, key }) =>
      countsInMemory(policy) ? undefined : this.#allowOrDeny({ policy, key, cost: 0 }),
    );
    const outcome = this.#counts.run(command, fixedAnswers);
    return outcome.done ? outcome : undefined;
  }
}

/** Marks the receipts of a take in memory, so that its units are given back there instead of in the store. */
function markReceipts(outcome: Outcome): Outcome {
  const receipts = outcome.receipts.map((receipt) => receipt && { ...receipt, isFallback: true });
  return { ...outcome, receipts };
}

/** The fallback for a call that only the store can answer. */
export function throwUnavailable(_request: unknown, error: Error): never {
  if (isUnavailable(error)) throw error;

  const message = `the store gave ${error.message}; it may still process the request`;
  throw new TidegateError("STORE_UNAVAILABLE", message, { cause: error });
}
