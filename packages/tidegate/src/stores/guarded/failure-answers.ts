// Decides requests by their policy's `onStoreFailure`, when the store does not answer, and those that are shed.

import {
  combineDecisions,
  createFailClosed,
  createFailOpen,
  type Decision,
} from "../../decision.ts";
import { isNever, type Policy, shareOfPolicy } from "../../policy/policy.ts";
import type { Clock } from "../../ports/clock.ts";
import type {
  Command,
  LeaseCommand,
  Outcome,
  Part,
  Store,
  TakeCommand,
} from "../../ports/store.ts";

/** Time to retry, if the next call to the store is not scheduled. */
const RETRY_MS = 1_000;

/** A command that changes a key, or units and permits that were taken earlier. */
export type ChangeCommand = Exclude<Command, TakeCommand | LeaseCommand>;

export class FailureAnswers {
  readonly #memory: Store;
  readonly #clock: Clock;
  readonly #nodes: () => number;
  /** Receipts for units taken in memory, which must be returned there. */
  readonly #receipts = new WeakSet<object>();

  /** @param nodes returns the number of nodes that share each limit. */
  constructor(memory: Store, clock: Clock, nodes: () => number) {
    this.#memory = memory;
    this.#clock = clock;
    this.#nodes = nodes;
  }

  /**
   * Decides a request by the policy's `onStoreFailure`.
   * @param retryMs milliseconds until the store is asked again; 0 if unknown.
   */
  decide(policy: Policy, key: string, cost: number, consume: boolean, retryMs: number): Decision {
    if (policy.onStoreFailure !== "local") return this.#answer(policy, key, cost, retryMs);
    const decision = this.#memory.decide(this.#shareOf(policy), key, cost, consume) as Decision;
    return asFallback(decision, isNever(policy, cost) ? null : retryMs);
  }

  /** Admits all parts or none. Parts of `local` policies are counted in memory, the others are not counted. */
  take(take: TakeCommand, retryMs: number): Outcome {
    const now = this.#clock.now();
    const uncounted = take.parts.filter(({ policy }) => policy.onStoreFailure !== "local");
    const answers = uncounted.map(({ policy, key, cost }) => {
      return this.#answer(policy, key, cost, retryMs);
    });
    const own = take.parts.filter(({ policy }) => policy.onStoreFailure === "local");
    const nevers = own
      .filter(({ policy, cost }) => isNever(policy, cost))
      .map(({ policy, key, cost }) => this.decide(policy, key, cost, false, retryMs));
    const denied = [...answers, ...nevers].filter(({ allowed }) => !allowed);
    if (denied.length > 0) return uncountedOutcome(take, denied, now);
    if (own.length === 0) return uncountedOutcome(take, answers, now);
    const outcome = this.#inMemory({ ...take, parts: own }, retryMs);
    const decisions = [
      ...(outcome.decisions ?? []).map((one) => asFallback(one, retryMs)),
      ...answers,
    ];
    const receipts = take.parts.map((part) => outcome.receipts[own.indexOf(part)]);
    if (!outcome.decision.allowed) return { ...outcome, decisions, receipts };
    for (const receipt of receipts) if (receipt !== undefined) this.#receipts.add(receipt);
    const decision = combineDecisions([outcome.decision, ...answers]);
    return { ...outcome, decision, decisions, receipts };
  }

  /** Changes units or permits that were taken in memory. Undefined if the store must get the command. */
  change(command: ChangeCommand): Outcome | undefined {
    if (command.kind === "reset" || command.part.policy.onStoreFailure !== "local")
      return undefined;
    if (command.kind === "block") {
      // Before the store is asked, so that the block holds here even if the store is away.
      this.#inMemory(command);
      return undefined;
    }
    if (command.kind === "give") {
      const isOwn = command.receipt !== undefined && this.#receipts.has(command.receipt);
      return isOwn ? this.#inMemory(command) : undefined;
    }
    const outcome = this.#inMemory(command);
    return outcome.done ? outcome : undefined;
  }

  /** Clears a key in memory. */
  reset(command: Extract<Command, { kind: "reset" }>): void {
    if (command.part.policy.onStoreFailure === "local") this.#inMemory(command);
  }

  #answer(policy: Policy, key: string, cost: number, retryMs: number): Decision {
    const now = this.#clock.now();
    return policy.onStoreFailure === "deny"
      ? createFailClosed(policy, key, cost, now, retryMs || RETRY_MS)
      : createFailOpen(policy, key, cost, now);
  }

  #inMemory(command: Command, retryMs = 0): Outcome {
    const share = (part: Part): Part => ({ ...part, policy: this.#shareOf(part.policy) });
    const shared: Command =
      command.kind === "take"
        ? { ...command, parts: command.parts.map(share) }
        : { ...command, part: share(command.part) };
    const outcome = this.#memory.run(shared) as Outcome;
    return { ...outcome, decision: asFallback(outcome.decision, retryMs) };
  }

  #shareOf(policy: Policy): Policy {
    return shareOfPolicy(policy, this.#nodes());
  }
}

/** Denies a check that was shed under overload, whatever the policy's `onStoreFailure` is. */
export function shedCheck({ policy, key, cost }: Part, now: number): Decision {
  return { ...createFailClosed(policy, key, cost, now, RETRY_MS), source: "overload" };
}

/** Like shedCheck(), for a take. */
export function shedTake(take: TakeCommand, now: number): Outcome {
  // The smallest limit names the denial: more likely that of the caller than a limit for everybody.
  const decisions = take.parts
    .map((part) => shedCheck(part, now))
    .sort((a, b) => a.limit - b.limit);
  return uncountedOutcome(take, decisions, now);
}

/** Returns the outcome of a take that no store has counted. */
export function uncountedOutcome(take: TakeCommand, decisions: Decision[], at: number): Outcome {
  const decision = combineDecisions(decisions);
  const receipts = take.parts.map(() => undefined);
  return { decision, decisions, done: decision.allowed, receipts, at };
}

/**
 * Marks a decision as a fallback. A cost above this node's share may still be within the whole limit. It then gets a
 * time to retry instead of "never".
 * @param retryMs milliseconds until the store is asked again; 0 if unknown, null if the cost exceeds the whole limit.
 */
function asFallback(decision: Decision, retryMs: number | null): Decision {
  const beyond = decision.retryAfterMs === null && retryMs !== null;
  return {
    ...decision,
    retryAfterMs: beyond ? retryMs || RETRY_MS : decision.retryAfterMs,
    source: "fallback",
  };
}
