// Runs the command "take" in memory, which charges a cost to each of several keys. memory-take.ts decides and charges
// these parts. This file adds the steps around that: it answers retries, records the answer, and sweeps expired keys.
// Lua twin: redis/lua/take.lua; change them together.
//
// A take is recognised as a retry by either of two ids. Its request id, in the field `record`, is an idempotency key.
// Its `permit` names its share of a concurrency limit, which it must not get twice.

import type { Outcome, TakeCommand } from "../../ports/store.ts";
import { buildOutcome } from "../build-outcome.ts";
import { identifyRequest } from "../request-identity.ts";
import { tombstoneIdOf } from "../tombstones.ts";
import type { KeyPermits } from "./key-permits.ts";
import type { KeySteps } from "./key-steps.ts";
import { type TakeAnswer, takeParts } from "./memory-take.ts";
import { type Retries, ttlOfAnswer } from "./retries.ts";
import { SWEEP_EVERY } from "./tables/key-space.ts";

export class TakeCommands {
  readonly #steps: KeySteps;
  readonly #permits: KeyPermits;
  readonly #retries: Retries;
  /** Counts the takes, to sweep at every few of them. */
  #takeCount = 0;

  constructor(steps: KeySteps, permits: KeyPermits, retries: Retries) {
    this.#steps = steps;
    this.#permits = permits;
    this.#retries = retries;
  }

  run(command: TakeCommand, now: number): Outcome {
    const id = tombstoneIdOf(command);
    const tombstone = id && this.#retries.findTombstone(command.parts[0]!, id, now);
    if (tombstone === "cancelled") return this.#retries.denyCancelled(command.parts, now);

    return this.#take(tombstone === "released" ? holdingNothing(command) : command, now);
  }

  #take(command: TakeCommand, now: number): Outcome {
    const { parts, record: requestId } = command;
    const identity = requestId === undefined ? "" : identifyRequest("take", parts, command.whole);
    const repeated = this.#answerRetry(command, identity, now);
    if (repeated !== undefined) return repeated;

    const answers = takeParts(this.#steps, command, now);
    const outcome = buildOutcome(parts, answers, now, "local");

    if (requestId !== undefined) {
      const { decision } = outcome;
      // A denial that is charged must not run again either.
      const ttlUs = command.chargeDenied
        ? requestId.ttlUs
        : ttlOfAnswer(requestId.ttlUs, decision, answers);
      const request = { id: requestId.id, asked: identity, parts, ttlUs };
      this.#retries.record(request, decision.allowed ? "allowed" : "denied", answers, now);
    }

    // The sweep may free the slots that the answers point into, so it comes after their states were read.
    this.#sweep(answers, now);
    return command.chargeDenied ? this.#chargeDenied(command, answers, outcome, now) : outcome;
  }

  /**
   * Returns the outcome for a take that has run before, and undefined for a new one. A retry has a recorded answer, or
   * already holds its permit. Even a generated id may have a record, if the backlog has overtaken its take.
   */
  #answerRetry(command: TakeCommand, identity: string, now: number): Outcome | undefined {
    const { parts, record: requestId, permit: permitId } = command;
    if (requestId !== undefined) {
      const earlier = this.#retries.findAnswer(parts[0]!, requestId.id, identity, now);
      if (earlier !== undefined) {
        return { ...this.#retries.repeat(earlier, parts, permitId, now), isReplay: true };
      }
    }
    if (command.freshPermit) return undefined;

    const permit = this.#permits.findFirstToEnd(parts, permitId, now);
    if (permit === undefined) return undefined;
    return { ...this.#steps.describeKeys(parts, { done: true }, now), held: permit };
  }

  #sweep(answers: readonly TakeAnswer[], now: number): void {
    this.#takeCount += 1;
    for (const answer of answers) {
      // A new key in the first part has swept when it was added. Later ones could not, as that may move other keys.
      if (answer.isNewKey && answer !== answers[0]) {
        this.#steps.space.sweepForNewKey(answer.part.policy, now);
      } else if (this.#takeCount % SWEEP_EVERY === 0) {
        this.#steps.space.sweepOneSlot(answer.part.policy, now);
      }
    }
  }

  /** Charges the parts that a take has left out as a debt, and returns the outcome that includes this debt. */
  #chargeDenied(
    { parts, deniedUs }: TakeCommand,
    answers: readonly TakeAnswer[],
    outcome: Outcome,
    now: number,
  ): Outcome {
    const { allowed } = outcome.decision;
    for (const { part, wait } of answers) {
      // Even an allowed take leaves out a part that is over its limit in shadow mode.
      const wasTaken = allowed && wait === 0;
      if (!wasTaken && part.cost > 0) this.#steps.chargeDenied(part, now);
    }
    if (allowed) return outcome;

    const answersInDebt = parts.map((part, index) => {
      const answer = this.#steps.peek(part, part.cost, now);
      // The caller may deny a part for which the local count has room, and then supplies the wait.
      const givenWaitUs = deniedUs?.[index] ?? 0;
      return { ...answer, wait: answer.wait || givenWaitUs };
    });
    return buildOutcome(parts, answersInDebt, now, "local");
  }
}

/** Turns a reservation into a take that only charges. */
function holdingNothing(command: TakeCommand): TakeCommand {
  const record = command.record && { ...command.record, holds: false };
  return { ...command, record, permit: undefined };
}
