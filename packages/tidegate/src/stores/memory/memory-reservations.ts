// Settles and extends reservations in memory. Lua twins: redis/lua/settle.lua and extend.lua; change them together.
//
// A reservation is a take of an estimated cost, whose answer is recorded under an id. Until it is settled, its units
// count as held, and it may have permits of concurrency limits. For example, a call reserves 1,000 tokens and is
// settled with 400: the hold ends, and 600 tokens go back to the key.

import { carryReceipt } from "../../algorithms/state/carry-receipt.ts";
import type { Receipt } from "../../algorithms/state/receipts.ts";
import { hasOnlyPermits, nameOfPart } from "../../ports/parts.ts";
import type { HeldCommand, Part } from "../../ports/store.ts";
import { needsRecords } from "../request-identity.ts";
import { hasTokenBucket } from "./key-ledgers.ts";
import type { KeyPermits } from "./key-permits.ts";
import type { KeySteps } from "./key-steps.ts";
import { nameOfRecord, type RecordedAnswer, type RecordedPart } from "./recorded-answers.ts";
import type { Records } from "./records.ts";

interface Reservation {
  readonly record: RecordedAnswer;
  readonly parts: readonly ReservedPart[];
}

/** A part that took units, and that the present command names too. */
interface ReservedPart {
  /** The part as it was reserved. Its cost is the estimate. */
  readonly taken: RecordedPart;
  readonly receipt: Receipt;
  /** The same part in the present command. Its limits may have changed since. */
  readonly part: Part;
}

export class MemoryReservations {
  readonly #steps: KeySteps;
  readonly #permits: KeyPermits;
  readonly #records: Records<RecordedAnswer>;

  constructor(steps: KeySteps, permits: KeyPermits, records: Records<RecordedAnswer>) {
    this.#steps = steps;
    this.#permits = permits;
    this.#records = records;
  }

  /** Replaces the estimates by the true costs, and releases the permits. Returns whether it found either. */
  settle(command: HeldCommand, now: number): boolean {
    const reservations = this.#findReservations(command, now);
    for (const reservation of reservations) {
      const { record } = reservation;
      if (record.status === "settled") continue;

      record.settle();
      this.#records.regroup(record);
      this.#changeHolds(reservation, "remove", now);
      // A late settlement may be repeated too.
      if (record.expiresAt <= now) record.restartTtl(now);
      for (const reserved of reservation.parts) {
        this.#correctEstimate(reserved, record.at, now);
      }
    }

    let hadPermit = false;
    for (const part of command.parts) {
      const wasReleased = this.#permits.release(part, command.id, now);
      hadPermit ||= wasReleased;
    }
    return reservations.length > 0 || hadPermit;
  }

  /** Charges what a part has used beyond its estimate, or gives back what it has not used. */
  #correctEstimate({ taken, receipt, part }: ReservedPart, takenAt: number, now: number): void {
    const excess = (part.used ?? taken.cost) - taken.cost;
    if (excess > 0) {
      this.#steps.chargeExcess(part, excess, now);
    } else if (excess < 0) {
      const hasSameLimits = taken.policy.rules === part.policy.rules;
      const currentReceipt = hasSameLimits
        ? receipt
        : carryReceipt(taken.policy.limits, receipt, part.policy.limits);
      this.#steps.give(part, { units: -excess, takenAt, receipt: currentReceipt }, now);
    }
  }

  /** Restarts the ttl of a reservation and of its permits. Returns whether all of it was still held. */
  extend(command: HeldCommand, now: number): boolean {
    const partsWithPermit = new Set<Part>();
    for (const part of command.parts) {
      const wasExtended = this.#permits.extend(part, command.id, now);
      if (wasExtended) partsWithPermit.add(part);
    }

    const reservations = this.#findReservations(command, now);
    if (reservations.length === 0) return isHeldByPermitsAlone(command.parts, partsWithPermit);

    const open = reservations.filter(({ record }) => record.status !== "settled");
    for (const reservation of open) {
      this.#restartTtl(reservation, now);
    }

    const areAllOpen = open.length === reservations.length;
    return areAllOpen && open.every((reservation) => hasKeptPermits(reservation, partsWithPermit));
  }

  #restartTtl(reservation: Reservation, now: number): void {
    const { record, parts } = reservation;

    // A hold is filed under the time at which it ends, so it must move.
    this.#changeHolds(reservation, "remove", now);
    record.restartTtl(now);
    this.#changeHolds(reservation, "add", now);
    this.#records.set(record, now);

    // To give units back to a token bucket, we need the key's earlier refunds, so they must last as long as the
    // reservation. Redis brings the key's counts to the present when it stores them, and we must do the same.
    for (const { part } of parts) {
      if (!hasTokenBucket(part.policy)) continue;
      this.#steps.advance(part, now);
      this.#steps.ledgers.keepRefunds(part, record.ttlUs, now);
    }
  }

  /** Adds the estimates of a reservation to the held units of its keys, or removes them. */
  #changeHolds({ record, parts }: Reservation, action: "add" | "remove", now: number): void {
    const { expiresAt: ends, ttlUs } = record;
    for (const { taken, receipt, part } of parts) {
      if (receipt.holdAt === undefined) continue;

      // Redis keeps a key's counts and holds in one value, so it advances the counts here. We must do the same.
      this.#steps.advance(part, now);
      const held = action === "add" ? taken.cost : -taken.cost;
      const change = { at: receipt.holdAt, ends, ttlUs, held };
      this.#steps.ledgers.changeHold(part, change, record.at, now);
    }
  }

  /** Returns the reservations under the command's id that took units and were not rolled back. */
  #findReservations(command: HeldCommand, now: number): Reservation[] {
    const reservations: Reservation[] = [];
    if (!needsRecords(command)) return reservations;

    // A record is named after the first part of its take, and that may be any part of this command.
    for (const first of command.parts) {
      const record = this.#records.findEvenIfExpired(nameOfRecord(first, command.id));
      if (record === undefined || record.status === "undone") continue;
      if (now >= (command.kind === "settle" ? record.keptUntil : record.expiresAt)) continue;
      if (reservations.some((known) => known.record === record)) continue;

      const recorded = record.parts(first.key);
      const tookUnits = recorded.some(({ answer }) => answer.receipt !== undefined);
      if (tookUnits) reservations.push({ record, parts: matchParts(recorded, command.parts) });
    }
    return reservations;
  }
}

/** Pairs the parts of a record with those of a command, by policy and key. */
function matchParts(recorded: readonly RecordedPart[], parts: readonly Part[]): ReservedPart[] {
  let partsByName: Map<string, Part> | undefined;
  const findPart = (taken: Part, index: number) => {
    // Usually both have the same order.
    const part = parts[index];
    if (part?.key === taken.key && part.policy.name === taken.policy.name) return part;

    partsByName ??= new Map(parts.map((other) => [nameOfPart(other), other]));
    return partsByName.get(nameOfPart(taken));
  };

  const matched: ReservedPart[] = [];
  for (const [index, taken] of recorded.entries()) {
    const { receipt } = taken.answer;
    const part = findPart(taken, index);
    if (receipt !== undefined && part !== undefined) matched.push({ taken, receipt, part });
  }
  return matched;
}

/** Whether each part that got a permit still has it, unless its policy no longer has a concurrency limit. */
function hasKeptPermits({ parts }: Reservation, partsWithPermit: ReadonlySet<Part>): boolean {
  return parts.every(({ taken, part }) => {
    const needsPermit = taken.answer.holdsPermit && part.policy.hasPermits;
    return !needsPermit || partsWithPermit.has(part);
  });
}

/** A reservation under concurrency limits alone has no record. It lasts while each part that needs a permit has one. */
function isHeldByPermitsAlone(parts: readonly Part[], partsWithPermit: ReadonlySet<Part>): boolean {
  const lacksPermit = (part: Part) =>
    part.cost > 0 && !part.policy.shadow && !partsWithPermit.has(part);
  const hasOnlyConcurrencyLimits = parts.every(({ policy }) => hasOnlyPermits(policy));
  return partsWithPermit.size > 0 && hasOnlyConcurrencyLimits && !parts.some(lacksPermit);
}
