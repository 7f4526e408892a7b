// Runs all commands besides plain checks, in memory. Twin of redis/lua/commands.lua, take.lua and
// reservations.lua: a differential test keeps them equal, so change both sides.

import { carryReceipt } from "../../algorithms/changed-limits.ts";
import { HELD_RETRY_US } from "../../algorithms/state/holds.ts";
import { extendPermit, releasePermit } from "../../algorithms/state/key-state.ts";
import { metadataOf } from "../../algorithms/state/metadata.ts";
import { withLimits } from "../../decisions/create-decision.ts";
import { type Decision, denialTtlUs } from "../../decisions/decision.ts";
import { buildUsage } from "../../decisions/usage.ts";
import { MEMORY_FULL, TidegateError } from "../../errors.ts";
import { hasOnlyPermits, nameOfPart } from "../../ports/parts.ts";
import type {
  Command,
  HeldCommand,
  Outcome,
  Part,
  TakeCommand,
  Undone,
} from "../../ports/store.ts";
import { buildOutcome, buildUntakenOutcome, type PartAnswer } from "../part-answer.ts";
import { identifyRequest, limitsOf, needsRecords, reusedId } from "../request-identity.ts";
import { type KeySpace, SWEEP_EVERY } from "./key-space.ts";
import { hasBucket, MemoryKeys } from "./memory-keys.ts";
import { takeParts } from "./memory-take.ts";
import { nameOfRecord, Recorded, type RecordedPart } from "./recorded-answers.ts";
import { Records } from "./records.ts";
import { resetKey } from "./reset-key.ts";

type GiveCommand = Extract<Command, { kind: "give" }>;

/** A record that took units. */
interface Reserved {
  readonly record: Recorded;
  readonly taken: readonly RecordedPart[];
  /** By part that took units: the same part of the present command, if it has one. */
  readonly present: readonly (Part | undefined)[];
}

export class MemoryCommands {
  readonly #space: KeySpace;
  readonly records: Records<Recorded>;
  readonly keys: MemoryKeys;
  #takes = 0;

  /** @param maxBytes maximum size of all records. */
  constructor(space: KeySpace, maxBytes: number, sweeps: boolean) {
    this.#space = space;
    this.records = new Records(maxBytes / 2, sweeps);
    this.keys = new MemoryKeys(space, maxBytes / 2, sweeps);
  }

  /** Decides a check or a peek, under any policy. */
  check(part: Part, now: number): Decision {
    const parts = [part];
    if (part.cost > 0) return this.#take({ kind: "take", parts }, now).decision;
    return buildOutcome(parts, [this.keys.peek(part, 0, now)], now, "local").decision;
  }

  peek(part: Part, now: number): Decision {
    const answer = this.keys.peek(part, part.cost, now);
    const { decision } = buildOutcome([part], [answer], now, "local");
    return withLimits(decision, part.policy, answer.state);
  }

  /** Keeps recorded answers and receipts valid after the wall clock was changed by `us`. */
  followClock(us: number): void {
    this.records.followClock(us);
    this.keys.ledgers.followClock(us);
  }

  run(command: Command, now: number): Outcome {
    switch (command.kind) {
      case "take":
        return this.#take(command, now);
      case "give":
        if (command.undoes !== undefined) this.#undoTake(command, command.undoes, now);
        return this.#give(command, now);
      case "settle":
        return this.#standing(command.parts, this.#settle(command, now), now);
      case "extend":
        return this.#standing(command.parts, this.#extend(command, now), now);
      case "block":
        return this.#standing(
          [command.part],
          this.keys.block(command.part, command.forUs, now),
          now,
        );
      case "reset":
        resetKey(this.keys, command, now);
        return this.#standing([command.part], true, now);
      case "unblock":
        this.keys.unblock(command.part, now);
        return this.#standing([command.part], true, now);
      case "usage":
        return this.#usage(command.part, now);
    }
  }

  #usage(part: Part, now: number): Outcome {
    const { policy, key } = part;
    if (this.#space.hasShared(policy, key) && !this.#space.findAnywhere(policy, key))
      throw new TidegateError("STORE_UNAVAILABLE", MEMORY_FULL);
    const answer = this.keys.peek(part, 0, now);
    const { state, blockedUs } = answer;
    const limits = buildUsage(policy, this.keys.peek(part, 1, now), this.keys.holdsOf(part, now));
    const chosen = policy.choice === "" ? metadataOf(state).choice : "";
    const blockedUntil = blockedUs && now + blockedUs;
    const usage = { limits, blockedUntil, chosen, source: "local" } as const;
    return {
      ...buildUntakenOutcome([part], [answer], { done: true, at: now, source: "local" }),
      usage,
    };
  }

  #take(command: TakeCommand, now: number): Outcome {
    const { parts, record, permit } = command;
    const asked = record && identifyRequest("take", parts, command.whole);
    const known = record && !record.fresh ? this.findRecord(parts[0]!, record.id, now) : undefined;
    if (known !== undefined && known.asked !== asked) throw reusedId(record!.id);
    if (known !== undefined) return this.#repeat(known, parts, permit, now);
    const held = command.freshPermit ? undefined : this.#findHeld(parts, permit, now);
    if (held !== undefined) return { ...this.#standing(parts, true, now), held };
    const answers = takeParts(this.keys, command, now);
    const outcome = buildOutcome(parts, answers, now, "local");
    const { allowed, retryAfterMs } = outcome.decision;
    if (record !== undefined) {
      const heldUs = answers.some(({ held }) => held > 0) ? HELD_RETRY_US : record.ttlUs;
      const ttlUs = allowed
        ? record.ttlUs
        : Math.min(record.ttlUs, heldUs, denialTtlUs(retryAfterMs));
      const recorded = new Recorded(record.id, { asked: asked!, parts, ttlUs }, answers, now);
      if (!allowed) recorded.status = "denied";
      this.records.set(recorded, now);
    }
    // Last, because a sweep may free the slots of these keys. Only a new first part has swept before.
    this.#takes += 1;
    for (let index = 0; index < parts.length; index += 1) {
      const isNew = index > 0 && answers[index]!.inserted;
      if (isNew || this.#takes % SWEEP_EVERY === 0)
        this.#space.sweep(parts[index]!.policy, now, isNew);
    }
    if (!command.chargeDenied) return outcome;
    // In an allowed take, only a part in shadow mode can have a wait.
    for (const [index, part] of parts.entries())
      if (part.cost > 0 && (!allowed || answers[index]!.wait > 0))
        this.keys.charge(part, part.cost, now, true);
    if (allowed) return outcome;
    const after = parts.map((part, index) => {
      const answer = this.keys.peek(part, part.cost, now);
      return { ...answer, wait: answer.wait || (command.deniedUs?.[index] ?? 0) };
    });
    return buildOutcome(parts, after, now, "local");
  }

  findRecord(first: Part, id: string, now: number): Recorded | undefined {
    return this.records.find(nameOfRecord(first, id), now);
  }

  /** Undoes the take of one group of a call, because another group has denied. Call it before the units go back. */
  #undoTake({ part, takenAt, receipt, record }: GiveCommand, undoes: Undone, now: number): void {
    const undone = this.findRecord(undoes.first, undoes.id, now);
    if (undone !== undefined) {
      undone.status = "undone";
      undone.expiresAt = Math.min(undone.expiresAt, now + undoes.deniedUs);
    }
    const isRepeated = record && this.findRecord(part, record.id, now);
    if (isRepeated || receipt?.holdAt === undefined) return;
    const { ttlUs } = undoes;
    const change = { at: receipt.holdAt, ends: takenAt + ttlUs, ttlUs, held: -part.cost };
    this.keys.changeHold(part, change, takenAt, now);
  }

  #give({ part, takenAt, receipt, record, undoes }: GiveCommand, now: number): Outcome {
    const parts = [{ ...part, cost: 0 }];
    const asked = identifyRequest("give", [part], undefined);
    const known = record && this.findRecord(part, record.id, now);
    if (known !== undefined && known.asked !== asked) throw reusedId(record!.id);
    if (known !== undefined) {
      const done = known.status !== "denied";
      return { ...this.#repeat(known, parts, undefined, now), done, receipts: [] };
    }
    const isUndone = undoes !== undefined;
    const done = this.keys.give(part, { units: part.cost, takenAt, receipt, isUndone }, now);
    const answers = [this.keys.peek(part, 0, now)];
    if (record !== undefined) {
      const recorded = new Recorded(record.id, { asked, parts, ttlUs: record.ttlUs }, answers, now);
      if (!done) recorded.status = "denied";
      this.records.set(recorded, now);
    }
    return buildUntakenOutcome(parts, answers, { done, at: now, source: "local" });
  }

  /** Repeats a recorded answer. It becomes a denial if its units were given back, or if its permit has ended. */
  #repeat(
    known: Recorded,
    parts: readonly Part[],
    permit: string | undefined,
    now: number,
  ): Outcome {
    const recorded = known.parts(parts[0]!.key);
    const holders = parts.filter(
      ({ policy }, index) => policy.hasPermits && recorded[index]!.answer.holdsPermit,
    );
    const isLost = (part: Part) => this.keys.findPermit(part, permit!, now) === undefined;
    // All of them, as in Redis: the search converts a key to its limits.
    const lost = permit === undefined ? [] : holders.filter(isLost);
    const isOver = known.status === "undone" || lost.length > 0;
    const held = isOver ? undefined : this.#findHeld(holders, permit, now);
    if (!isOver && limitsOf(recorded) === limitsOf(parts)) {
      const answers = recorded.map(({ answer }) => answer);
      return { ...buildOutcome(parts, answers, known.at, "local"), held };
    }
    const done = !isOver && known.status !== "denied";
    const answers = parts.map((part): PartAnswer => {
      const answer = this.keys.peek(part, part.cost, now);
      // A denial stays a denial until its record ends, even if there is room by now.
      return { ...answer, wait: done ? 0 : Math.max(answer.wait, known.expiresAt - now) };
    });
    return {
      ...buildUntakenOutcome(parts, answers, { done, at: known.at, source: "local" }),
      held,
    };
  }

  /** Returns the permit that ends first, of those that the parts hold under an id. */
  #findHeld(parts: readonly Part[], permit: string | undefined, now: number): Outcome["held"] {
    let held: Outcome["held"];
    for (const part of permit === undefined ? [] : parts) {
      const found = this.keys.findPermit(part, permit!, now);
      if (found === undefined || (held !== undefined && held.leftUs <= found.expiresAt - now))
        continue;
      held = { units: found.units, leftUs: found.expiresAt - now };
    }
    return held;
  }

  #settle(command: HeldCommand, now: number): boolean {
    let done = false;
    for (const reserved of this.#findReserved(command, now)) {
      const { record, taken, present } = reserved;
      done = true;
      if (record.status === "settled") continue;
      record.status = "settled";
      this.#hold(reserved, -1, now);
      for (let index = 0; index < taken.length; index += 1) {
        const { policy, cost, answer } = taken[index]!;
        const part = present[index];
        if (part === undefined) continue;
        const excess = (part.used ?? cost) - cost;
        if (excess > 0) this.keys.charge(part, excess, now);
        if (excess >= 0) continue;
        const receipt =
          policy.rules === part.policy.rules
            ? answer.receipt
            : carryReceipt(policy.limits, answer.receipt!, part.policy.limits);
        this.keys.give(part, { units: -excess, takenAt: record.at, receipt }, now);
      }
    }
    for (const part of command.parts) {
      if (this.keys.changePermit(part, command.id, releasePermit, now)) done = true;
    }
    return done;
  }

  #extend(command: HeldCommand, now: number): boolean {
    const { parts, id } = command;
    const held = new Set(
      parts.filter((part) => this.keys.changePermit(part, id, extendPermit, now)),
    );
    const reserved = this.#findReserved(command, now);
    let done = true;
    for (const reservation of reserved) {
      const { record, taken, present } = reservation;
      if (record.status === "settled") {
        done = false;
        continue;
      }
      this.#hold(reservation, -1, now);
      record.expiresAt = now + record.ttlUs;
      this.#hold(reservation, 1, now);
      this.records.set(record, now);
      for (const [index, part] of present.entries()) {
        if (part === undefined) continue;
        if (hasBucket(part.policy)) this.keys.advance(part, now);
        this.keys.keepRefunds(part, record.ttlUs, now);
        if (taken[index]!.answer.holdsPermit && part.policy.hasPermits && !held.has(part))
          done = false;
      }
    }
    if (reserved.length > 0) return done;
    const isKept = (part: Part) => held.has(part) || part.cost <= 0 || part.policy.shadow;
    return held.size > 0 && parts.every((part) => hasOnlyPermits(part.policy) && isKept(part));
  }

  /** Adds the estimates of a reservation to the holds of its keys, or removes them. */
  #hold({ record, taken, present }: Reserved, sign: 1 | -1, now: number): void {
    const { expiresAt: ends, ttlUs } = record;
    for (const [index, part] of present.entries()) {
      const { cost, answer } = taken[index]!;
      const at = answer.receipt?.holdAt;
      if (part === undefined || at === undefined) continue;
      // As in Redis, where a key and its ledger are one value.
      this.keys.advance(part, now);
      this.keys.changeHold(part, { at, ends, ttlUs, held: sign * cost }, record.at, now);
    }
  }

  /** Returns the records under an id that took units and have not been undone. */
  #findReserved(command: HeldCommand, now: number): readonly Reserved[] {
    const { parts, id } = command;
    const reserved: Reserved[] = [];
    if (!needsRecords(command)) return reserved;
    for (const first of parts) {
      const record = this.findRecord(first, id, now);
      if (record === undefined || record.status === "undone") continue;
      if (reserved.some((other) => other.record === record)) continue;
      const taken = record.parts(first.key);
      if (taken.some(isTaken)) reserved.push({ record, taken, present: matchParts(taken, parts) });
    }
    return reserved;
  }

  /** Returns the state of keys, as a peek at a cost of 0 does. */
  #standing(parts: readonly Part[], done: boolean, now: number): Outcome {
    const answers = parts.map((part) => this.keys.peek(part, 0, now));
    return buildUntakenOutcome(parts, answers, { done, at: now, source: "local" });
  }
}

function isTaken({ answer }: RecordedPart): boolean {
  return answer.receipt !== undefined;
}

/** See Reserved.present. */
function matchParts(taken: readonly RecordedPart[], parts: readonly Part[]): (Part | undefined)[] {
  const byName = new Map(parts.map((part) => [nameOfPart(part), part]));
  return taken.map((takenPart) =>
    isTaken(takenPart) ? byName.get(nameOfPart(takenPart)) : undefined,
  );
}
