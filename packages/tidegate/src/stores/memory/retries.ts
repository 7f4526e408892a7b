// Makes commands with a request id idempotent in memory. The first call records its answer under the id. A retry gets
// that answer again, and is not charged. Lua twin: redis/lua/records.lua.
//
// An allowed take can be revoked later: it is rolled back because another store has denied the same call, or its permit
// of a concurrency limit ends. Its retries are then denied.

import { HELD_RETRY_US } from "../../algorithms/state/holds.ts";
import { type Decision, denialTtlUs } from "../../decisions/decision.ts";
import type { Outcome, Part } from "../../ports/store.ts";
import { buildOutcome, buildUntakenOutcome } from "../build-outcome.ts";
import type { PartAnswer } from "../part-answer.ts";
import { identifyLimits, reusedId } from "../request-identity.ts";
import { CANCELLED_WAIT_US, isTombstone, TOMBSTONE_TTL_US, type Tombstone } from "../tombstones.ts";
import type { KeyPermits } from "./key-permits.ts";
import type { KeySteps } from "./key-steps.ts";
import { nameOfRecord, RecordedAnswer, type RequestToRecord } from "./recorded-answers.ts";
import type { Records } from "./records.ts";

export class Retries {
  readonly #steps: KeySteps;
  readonly #permits: KeyPermits;
  readonly #records: Records<RecordedAnswer>;

  constructor(steps: KeySteps, permits: KeyPermits, records: Records<RecordedAnswer>) {
    this.#steps = steps;
    this.#permits = permits;
    this.#records = records;
  }

  record(
    request: RequestToRecord,
    status: "allowed" | "denied",
    answers: readonly PartAnswer[],
    now: number,
  ): void {
    this.#records.set(new RecordedAnswer(request, status, answers, now), now);
  }

  /** @param first the first part of the request. An id is valid only for its policy and key. */
  find(first: Part, id: string, now: number): RecordedAnswer | undefined {
    return this.#records.find(nameOfRecord(first, id), now);
  }

  /**
   * Like find(), for a request that may be a retry.
   * @param identity from identifyRequest().
   * @throws TidegateError if the id was used for a different request.
   */
  findAnswer(first: Part, id: string, identity: string, now: number): RecordedAnswer | undefined {
    const earlier = this.find(first, id, now);
    if (earlier === undefined || isTombstone(earlier.asked)) return undefined;
    if (earlier.asked !== identity) throw reusedId(id);
    return earlier;
  }

  /** Marks a take as rolled back, if it has a record. Its retries are denied until `deniedUntil` at most. */
  undo(first: Part, id: string, deniedUntil: number, now: number): void {
    const record = this.find(first, id, now);
    if (record === undefined) return;

    record.undo(deniedUntil);
    this.#records.regroup(record);
  }

  /** Any part of a settlement may be the first of its take, so each gets the tombstone. A record stays as it is. */
  leaveTombstones(parts: readonly Part[], id: string, tombstone: Tombstone, now: number): void {
    for (const part of parts) {
      if (this.find(part, id, now) !== undefined) continue;

      // It has the form of a take that was rolled back, so every version can read it, and finds nothing to settle.
      const request = { id, asked: tombstone, parts: [part], ttlUs: TOMBSTONE_TTL_US };
      const answers = [this.#steps.peek(part, 0, now)];
      this.#records.set(new RecordedAnswer(request, "undone", answers, now), now);
    }
  }

  findTombstone(first: Part, id: string, now: number): Tombstone | undefined {
    const identity = this.find(first, id, now)?.asked;
    return identity !== undefined && isTombstone(identity) ? identity : undefined;
  }

  /** Returns the outcome of a take that was cancelled before it arrived. */
  denyCancelled(parts: readonly Part[], now: number): Outcome {
    const denial = { at: now, expiresAt: now + CANCELLED_WAIT_US };
    const outcome = this.#answerWithPresentNumbers(denial, parts, { isAllowed: false }, now);
    return { ...outcome, held: undefined, isReplay: true };
  }

  /** Returns the outcome of a retry. It has the recorded numbers, unless the take was revoked or has new limits. */
  repeat(
    earlier: RecordedAnswer,
    parts: readonly Part[],
    permitId: string | undefined,
    now: number,
  ): Outcome {
    const recorded = earlier.parts(parts[0]!.key);
    const partsWithPermit = parts.filter(
      ({ policy }, index) => policy.hasPermits && recorded[index]!.answer.holdsPermit,
    );

    const hasLostPermit =
      permitId !== undefined && this.#lacksPermit(partsWithPermit, permitId, now);
    const isRevoked = earlier.status === "undone" || hasLostPermit;
    if (isRevoked) {
      const denial = this.#answerWithPresentNumbers(earlier, parts, { isAllowed: false }, now);
      return { ...denial, held: undefined };
    }

    const permit = this.#permits.findFirstToEnd(partsWithPermit, permitId, now);
    const haveLimitsChanged = identifyLimits(recorded) !== identifyLimits(parts);
    if (haveLimitsChanged) {
      const isAllowed = earlier.status !== "denied";
      const outcome = this.#answerWithPresentNumbers(earlier, parts, { isAllowed }, now);
      return { ...outcome, held: permit };
    }

    const answers = recorded.map(({ answer }) => answer);
    return { ...buildOutcome(parts, answers, earlier.at, "local"), held: permit };
  }

  /** A search converts its key to the present limits. Redis searches all keys, so we go on after a missing permit. */
  #lacksPermit(parts: readonly Part[], permitId: string, now: number): boolean {
    let isMissing = false;
    for (const part of parts) {
      const permit = this.#permits.find(part, permitId, now);
      isMissing ||= permit === undefined;
    }
    return isMissing;
  }

  /** A denial lasts until its record ends, even if there is room now. */
  #answerWithPresentNumbers(
    earlier: Pick<RecordedAnswer, "at" | "expiresAt">,
    parts: readonly Part[],
    { isAllowed }: { isAllowed: boolean },
    now: number,
  ): Outcome {
    const answers = parts.map((part): PartAnswer => {
      const answer = this.#steps.peek(part, part.cost, now);
      return { ...answer, wait: isAllowed ? 0 : Math.max(answer.wait, earlier.expiresAt - now) };
    });
    return buildUntakenOutcome(parts, answers, {
      done: isAllowed,
      at: earlier.at,
      source: "local",
    });
  }
}

/**
 * Returns how long to record the answer to a take. A denial is recorded only until a retry may succeed. That is soon if
 * open reservations hold some of the key's units, because these may come back at any time.
 */
export function ttlOfAnswer(
  maxTtlUs: number,
  decision: Decision,
  answers: readonly PartAnswer[],
): number {
  if (decision.allowed) return maxTtlUs;

  const untilRetryUs = Math.min(maxTtlUs, denialTtlUs(decision.retryAfterMs));
  const hasHeldUnits = answers.some(({ held }) => held > 0);
  return hasHeldUnits ? Math.min(untilRetryUs, HELD_RETRY_US) : untilRetryUs;
}
