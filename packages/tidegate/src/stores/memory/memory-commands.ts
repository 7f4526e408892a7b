// Runs the commands of the memory store: everything besides the fast path of a plain check. ports/store.ts defines
// them. A command has parts, each with a policy, a key and a cost. A take or a give may also have a request id, in its
// field `record`; retries.ts then makes sure that it runs only once. A permit is a request's share of a concurrency
// limit, and a hold is the estimate that a reservation has taken and not yet settled.
//
// Lua twins: redis/lua/commands.lua and take.lua. A differential test keeps both sides equal, so change them together.

import { metadataOf } from "../../algorithms/state/metadata.ts";
import { withLimits } from "../../decisions/create-decision.ts";
import type { Decision } from "../../decisions/decision.ts";
import { buildUsage } from "../../decisions/usage.ts";
import { MEMORY_FULL, TidegateError } from "../../errors.ts";
import type { Command, Outcome, Part, TakeCommand, Undone } from "../../ports/store.ts";
import { buildOutcome, buildUntakenOutcome } from "../build-outcome.ts";
import { identifyRequest } from "../request-identity.ts";
import { KeyPermits } from "./key-permits.ts";
import { KeySteps } from "./key-steps.ts";
import { MemoryReservations } from "./memory-reservations.ts";
import { type TakeAnswer, takeParts } from "./memory-take.ts";
import type { RecordedAnswer } from "./recorded-answers.ts";
import { type RecordBounds, Records } from "./records.ts";
import { resetKey } from "./reset-key.ts";
import { Retries, ttlOfAnswer } from "./retries.ts";
import { type KeySpace, SWEEP_EVERY } from "./tables/key-space.ts";

type GiveCommand = Extract<Command, { kind: "give" }>;

export class MemoryCommands {
  readonly steps: KeySteps;
  /** The answers under request ids. */
  readonly records: Records<RecordedAnswer>;
  readonly #space: KeySpace;
  readonly #permits: KeyPermits;
  readonly #reservations: MemoryReservations;
  readonly #retries: Retries;
  /** Counts the takes, to sweep at every few of them. */
  #takes = 0;

  /** The recorded answers get half of `maxBytes`, and the ledgers and waiters of the keys get the other half. */
  constructor(space: KeySpace, { maxBytes, sweeps }: RecordBounds) {
    const half = { maxBytes: maxBytes / 2, sweeps };
    this.steps = new KeySteps(space, half);
    this.records = new Records(half);
    this.#space = space;
    this.#permits = new KeyPermits(space);
    this.#reservations = new MemoryReservations(this.steps, this.#permits, this.records);
    this.#retries = new Retries(this.steps, this.#permits, this.records);
  }

  run(command: Command, now: number): Outcome {
    switch (command.kind) {
      case "take":
        return this.#take(command, now);
      case "give":
        if (command.undoes !== undefined) this.#undoTake(command, command.undoes, now);
        return this.#give(command, now);
      case "settle": {
        const done = this.#reservations.settle(command, now);
        return this.#describeKeys(command.parts, { done }, now);
      }
      case "extend": {
        const done = this.#reservations.extend(command, now);
        return this.#describeKeys(command.parts, { done }, now);
      }
      case "block": {
        const done = this.steps.block(command.part, command.forUs, now);
        return this.#describeKeys([command.part], { done }, now);
      }
      case "unblock":
        this.steps.unblock(command.part, now);
        return this.#describeKeys([command.part], { done: true }, now);
      case "reset":
        resetKey(this.steps, command, now);
        return this.#describeKeys([command.part], { done: true }, now);
      case "usage":
        return this.#readUsage(command.part, now);
    }
  }

  /** Decides a check under any policy. A cost of 0 only reads. */
  check(part: Part, now: number): Decision {
    const parts = [part];
    if (part.cost > 0) return this.#take({ kind: "take", parts }, now).decision;
    return buildOutcome(parts, [this.steps.peek(part, 0, now)], now, "local").decision;
  }

  peek(part: Part, now: number): Decision {
    const answer = this.steps.peek(part, part.cost, now);
    const { decision } = buildOutcome([part], [answer], now, "local");
    return withLimits(decision, part.policy, answer.state);
  }

  /** Keeps recorded answers and receipts valid after the wall clock was changed by `us`. */
  followClock(us: number): void {
    this.records.followClock(us);
    this.steps.ledgers.followClock(us);
  }

  #take(command: TakeCommand, now: number): Outcome {
    const { parts, record: requestId } = command;
    const identity = requestId === undefined ? "" : identifyRequest("take", parts, command.whole);
    const repeated = this.#answerRetry(command, identity, now);
    if (repeated !== undefined) return repeated;

    const answers = takeParts(this.steps, command, now);
    const outcome = buildOutcome(parts, answers, now, "local");

    if (requestId !== undefined) {
      const { decision } = outcome;
      const ttlUs = ttlOfAnswer(requestId.ttlUs, decision, answers);
      const request = { id: requestId.id, asked: identity, parts, ttlUs };
      this.#retries.record(request, decision.allowed ? "allowed" : "denied", answers, now);
    }

    // The sweep may free the slots that the answers point into, so it comes after their states were read.
    this.#sweep(answers, now);
    return command.chargeDenied ? this.#chargeDenied(command, answers, outcome, now) : outcome;
  }

  /**
   * Returns the outcome for a take that has run before, and undefined for a new one. A retry has a recorded answer, or
   * already holds its permit. If the caller has just made up an id, it marks it as fresh, and we skip that search.
   */
  #answerRetry(command: TakeCommand, identity: string, now: number): Outcome | undefined {
    const { parts, record: requestId, permit: permitId } = command;
    if (requestId !== undefined && !requestId.fresh) {
      const earlier = this.#retries.findAnswer(parts[0]!, requestId.id, identity, now);
      if (earlier !== undefined) return this.#retries.repeat(earlier, parts, permitId, now);
    }
    if (command.freshPermit) return undefined;

    const permit = this.#permits.findFirstToEnd(parts, permitId, now);
    if (permit === undefined) return undefined;
    return { ...this.#describeKeys(parts, { done: true }, now), held: permit };
  }

  #sweep(answers: readonly TakeAnswer[], now: number): void {
    this.#takes += 1;
    for (const answer of answers) {
      // A new key in the first part has swept when it was added. Later ones could not, as that may move other keys.
      if (answer.isNewKey && answer !== answers[0]) {
        this.#space.sweepForNewKey(answer.part.policy, now);
      } else if (this.#takes % SWEEP_EVERY === 0) {
        this.#space.sweepOneSlot(answer.part.policy, now);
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
      if (!wasTaken && part.cost > 0) this.steps.chargeDenied(part, now);
    }
    if (allowed) return outcome;

    const answersInDebt = parts.map((part, index) => {
      const answer = this.steps.peek(part, part.cost, now);
      // Gossip may deny a part for which the local count has room, and then supplies the wait.
      const gossipWaitUs = deniedUs?.[index] ?? 0;
      return { ...answer, wait: answer.wait || gossipWaitUs };
    });
    return buildOutcome(parts, answersInDebt, now, "local");
  }

  /** Gives units back, once for each request id. A refund that is refused is recorded as "denied". */
  #give(command: GiveCommand, now: number): Outcome {
    const { part, takenAt, receipt, record: requestId } = command;
    // The outcome describes the key afterwards, like a peek at a cost of 0.
    const parts = [{ ...part, cost: 0 }];

    const identity = identifyRequest("give", [part], undefined);
    const earlier = requestId && this.#retries.findAnswer(part, requestId.id, identity, now);
    if (earlier !== undefined) {
      const done = earlier.status !== "denied";
      return { ...this.#retries.repeat(earlier, parts, undefined, now), done, receipts: [] };
    }

    const isUndone = command.undoes !== undefined;
    const done = this.steps.give(part, { units: part.cost, takenAt, receipt, isUndone }, now);
    const answers = [this.steps.peek(part, 0, now)];

    if (requestId !== undefined) {
      const request = { id: requestId.id, asked: identity, parts, ttlUs: requestId.ttlUs };
      this.#retries.record(request, done ? "allowed" : "denied", answers, now);
    }
    return buildUntakenOutcome(parts, answers, { done, at: now, source: "local" });
  }

  /** Rolls back the record and the hold of a take, because another store or shard has denied the same call. */
  #undoTake(command: GiveCommand, undoes: Undone, now: number): void {
    const { part, takenAt, receipt, record: requestId } = command;
    this.#retries.find(undoes.first, undoes.id, now)?.undo(now + undoes.deniedUs);

    // The rollback itself may be a retry, and must not remove the hold twice.
    const isRetry =
      requestId !== undefined && this.#retries.find(part, requestId.id, now) !== undefined;
    if (isRetry || receipt?.holdAt === undefined) return;

    const { ttlUs } = undoes;
    const removal = { at: receipt.holdAt, ends: takenAt + ttlUs, ttlUs, held: -part.cost };
    this.steps.ledgers.changeHold(part, removal, takenAt, now);
  }

  #readUsage(part: Part, now: number): Outcome {
    const { policy, key } = part;
    // In a full store, the key may share a count with other keys. Its own usage is then unknown.
    if (this.#space.hasShared(policy, key) && !this.#space.findAsStored(policy, key)) {
      throw new TidegateError("STORE_UNAVAILABLE", MEMORY_FULL);
    }

    const answer = this.steps.peek(part, 0, now);
    const answerForOneUnit = this.steps.peek(part, 1, now);
    const usage = {
      limits: buildUsage(policy, answerForOneUnit, this.steps.ledgers.holdsOf(part, now)),
      blockedUntil: answer.blockedUs > 0 ? now + answer.blockedUs : 0,
      // If the caller names no limits, such as a plan, report those that the key's last charge chose.
      chosen: policy.choice === "" ? metadataOf(answer.state).choice : "",
      source: "local",
    } as const;

    const outcome = buildUntakenOutcome([part], [answer], { done: true, at: now, source: "local" });
    return { ...outcome, usage };
  }

  /** Returns the outcome of a command that takes nothing: the state of its keys, as in a peek at a cost of 0. */
  #describeKeys(parts: readonly Part[], { done }: { done: boolean }, now: number): Outcome {
    const answers = parts.map((part) => this.steps.peek(part, 0, now));
    return buildUntakenOutcome(parts, answers, { done, at: now, source: "local" });
  }
}
