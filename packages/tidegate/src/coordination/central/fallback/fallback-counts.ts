// The counts that a node keeps in its own memory while the shared store is down. A policy whose `onStoreFailure` is
// "local" applies its whole limit to them. With "share", it applies the limit divided by the number of nodes.
//
// A *part* is a cost for one policy and key. lifted-blocks.ts explains why a block in memory may be *lifted*.

import { combineDecisions } from "../../../decisions/combine.ts";
import { type Decision, withCrossed, withoutStoreFields } from "../../../decisions/decision.ts";
import type { Policy } from "../../../policy/policy.ts";
import { hasFallback } from "../../../policy/policy-options.ts";
import { shareOfPolicy } from "../../../policy/shares/node-share.ts";
import { nameOfKey, partsOf } from "../../../ports/parts.ts";
import type { Command, Operation, Outcome, Part } from "../../../ports/store.ts";
import type { InMemory } from "../../../stores/memory/memory-store.ts";
import { isLifted, keepLifted, liftBlock, withoutBlock } from "./lifted-blocks.ts";

export function countsInMemory({ onStoreFailure }: Policy): boolean {
  return hasFallback(onStoreFailure);
}

export class FallbackCounts {
  readonly #memory: InMemory;
  readonly #countNodes: (policy: Policy) => number;

  constructor(memory: InMemory, countNodes: (policy: Policy) => number) {
    this.#memory = memory;
    this.#countNodes = countNodes;
  }

  /** The part's policy must count in memory. */
  decide(operation: Operation, part: Part): Decision {
    const hasLiftedBlock = isLifted(this.#memory, part);
    const decision = this.#memory[operation](this.#withLocalLimits(part, hasLiftedBlock));
    if (hasLiftedBlock && !decision.allowed) keepLifted(this.#memory, part);
    return this.#toFallbackDecision(part.policy, decision);
  }

  /**
   * Runs a command for those of its parts that count in memory. There must be at least one.
   * @param uncountedDecisions has the decision of each other part, at the index of that part. The rest is ignored.
   */
  run(command: Command, uncountedDecisions: Outcome["decisions"] = []): Outcome {
    const parts = partsOf(command);
    const lifted = parts.filter((part) => isLifted(this.#memory, part));
    const outcome = this.#memory.run(this.#toLocalCommand(command));
    if (!outcome.decision.allowed) {
      for (const part of lifted) keepLifted(this.#memory, part);
    }

    // Memory has answered for a subset of the parts. Put its answers back among the others.
    const decisions: Decision[] = [];
    const receipts: Outcome["receipts"][number][] = [];
    let countedIndex = 0;
    for (const [index, { policy }] of parts.entries()) {
      if (countsInMemory(policy)) {
        decisions.push(this.#toFallbackDecision(policy, outcome.decisions[countedIndex]!));
        receipts.push(outcome.receipts[countedIndex]);
        countedIndex += 1;
      } else {
        decisions.push(uncountedDecisions[index]!);
        receipts.push(undefined);
      }
    }

    const hasReceipts = outcome.receipts.length > 0;
    const decision = combineDecisions(decisions);
    return { ...outcome, decision, decisions, receipts: hasReceipts ? receipts : [] };
  }

  /** Ends a key's block, unless it began after `askedAt`, when the store was asked about the key. */
  liftBlock(policy: Policy, key: string, askedAt: number): void {
    liftBlock(this.#memory, policy, key, askedAt);
  }

  /** Leaves out the parts that memory does not count, and gives the others the limits of this node. */
  #toLocalCommand(command: Command): Command {
    if (!("parts" in command)) {
      const hasLiftedBlock = isLifted(this.#memory, command.part);
      return { ...command, part: this.#withLocalLimits(command.part, hasLiftedBlock) };
    }

    // A key has a part for each unit, such as requests and tokens, and these share one block.
    const counted = command.parts.filter(({ policy }) => countsInMemory(policy));
    const liftedKeys = counted.filter((part) => isLifted(this.#memory, part)).map(nameOfKey);
    const parts = counted.map((part) =>
      this.#withLocalLimits(part, liftedKeys.includes(nameOfKey(part))),
    );
    return { ...command, parts };
  }

  /** @param hasLiftedBlock whether the store has just ended the key's block. It must not start again at once. */
  #withLocalLimits(part: Part, hasLiftedBlock: boolean): Part {
    const { policy, cost } = part;
    if (policy.onStoreFailure === "share") {
      return { ...part, policy: shareOfPolicy(policy, this.#countNodes(policy), cost) };
    }
    return hasLiftedBlock ? { ...part, policy: withoutBlock(policy) } : part;
  }

  #toFallbackDecision(policy: Policy, decision: Decision): Decision {
    const shown =
      policy.onStoreFailure === "share"
        ? withinShare(decision, shareOfPolicy(policy, this.#countNodes(policy)))
        : decision;

    // Crossed thresholds are dropped, because this node's count is only a part of the key's count.
    return { ...withCrossed(withoutStoreFields(shown)), source: "fallback" };
  }
}

/**
 * A share is enlarged for a cost that would never fit into it: with a share of 20 out of 100, a cost of 30 must still
 * be possible. The caller sees the numbers of the share itself.
 */
function withinShare(decision: Decision, share: Policy): Decision {
  const limit = share.limits[share.limitNames.indexOf(decision.limitName)]?.limit;
  if (limit === undefined || decision.limit <= limit) return decision;

  const used = decision.limit - decision.remaining;
  return { ...decision, limit, remaining: Math.max(limit - used, 0) };
}
