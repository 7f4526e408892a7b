// Takes the costs of several parts in memory, all or nothing. A part is a cost for one key of one policy. The take
// first finds the wait of each part, and charges them only if none has to wait. Lua twin: redis/lua/take.lua.
//
// A policy in shadow mode never denies the take. If it is over its limit, only its own part is not charged.

import { peek } from "../../algorithms/decide.ts";
import { waitForSlot } from "../../algorithms/leaky-bucket/arithmetic.ts";
import { latestStart } from "../../algorithms/state/holds.ts";
import { blockedFor } from "../../algorithms/state/metadata.ts";
import { takeFrom } from "../../algorithms/state/receipts.ts";
import { stateOfLimit } from "../../algorithms/state/state.ts";
import { groupBy } from "../../platform/es2024.ts";
import { ownCopy } from "../../policy/counted-key.ts";
import { hasOnlyPermits, nameOfKey } from "../../ports/parts.ts";
import type { Part, TakeCommand } from "../../ports/store.ts";
import type { PartAnswer } from "../part-answer.ts";
import { recordDenial } from "./certain-excess.ts";
import { isShared, type KeyLocation, permitName, stateAt } from "./key-space.ts";
import type { KeySteps } from "./key-steps.ts";

/** The answer for one part. For speed, the steps of a take fill in this one object instead of copying it. */
export interface TakeAnswer extends PartAnswer {
  readonly part: Part;
  readonly location: KeyLocation;
  /** Whether this take has added the key to the store. */
  readonly isNewKey: boolean;
  wait: number;
  readonly waits: number[];
  blockedUs: number;
  receipt: PartAnswer["receipt"];
  holdsPermit: boolean;
  held: number;
  isBehind?: boolean;
}

/** Returns an answer for each part. Their states point into the store, and are valid until its next operation. */
export function takeParts(steps: KeySteps, command: TakeCommand, now: number): TakeAnswer[] {
  const { parts, waiter } = command;
  const answers = locateKeys(steps, parts, now);

  for (let index = 0; index < answers.length; index += 1) {
    findWait(steps, command, answers[index]!, command.deniedUs?.[index] ?? 0);
  }
  const isAllowed = !answers.some(deniesTake);
  if (answers.some(affectsOtherUnits)) shareDenials(steps, answers, now);

  for (const answer of answers) {
    const { part } = answer;
    if (waiter !== undefined) {
      if (isAllowed) steps.waiters.remove(waiter, part, now);
      else steps.waiters.add(waiter, part, now);
      if (answer.wait > 0) answer.isBehind = steps.waiters.isBehind(waiter, part, now);
    }

    const isTaken = isAllowed && answer.wait === 0;
    if (isTaken) takePart(steps, command, answer, now);
    answer.held = steps.ledgers.heldFor(part, answer.wait, now);
    updateSlot(answer, isTaken && changesCounts(command, part));
  }

  steps.space.trim(parts[0]!.policy, answers, now);
  return answers;
}

/** Finds or adds the key of each part, and never evicts one of them to make room for another. */
function locateKeys(steps: KeySteps, parts: readonly Part[], now: number): TakeAnswer[] {
  const answers: TakeAnswer[] = [];
  for (const part of parts) {
    const known = steps.space.findAndConvert(part.policy, part.key, now);
    const location = known ?? steps.add(part, now, answers);
    answers.push({
      part,
      location,
      isNewKey: known === undefined && !isShared(location),
      state: stateAt(location, now),
      wait: 0,
      waits: new Array(part.policy.limits.length),
      blockedUs: 0,
      receipt: undefined,
      holdsPermit: false,
      held: 0,
    });
  }
  return answers;
}

/** Fills in how long a part must wait: for its limits, for a block, and in schedule() for its turn. */
function findWait(
  steps: KeySteps,
  { waiter }: TakeCommand,
  answer: TakeAnswer,
  minWaitUs: number,
): void {
  const { part, state } = answer;
  const waitForLimits = peek(part.policy.limits, state, part.cost, answer.waits);
  answer.blockedUs = blockedFor(state);
  answer.wait = Math.max(waitForLimits, minWaitUs, answer.blockedUs);
  if (waiter === undefined) return;

  if (!part.policy.shadow) waitForLeakyBuckets(answer);
  if (answer.wait === 0) answer.wait = steps.waiters.yieldFor(waiter, part, state.now);
}

/** A leaky bucket allows other requests with a delay. A waiter is denied instead, until its slot is due. */
function waitForLeakyBuckets(answer: TakeAnswer): void {
  const { policy, cost } = answer.part;
  for (const [index, limit] of policy.limits.entries()) {
    if (limit.algorithm !== "leaky-bucket") continue;

    const wait = waitForSlot(limit, stateOfLimit(policy.limits, answer.state, index), cost);
    answer.waits[index] = Math.max(answer.waits[index]!, wait);
    answer.wait = Math.max(answer.wait, wait);
  }
}

function deniesTake({ part, wait }: TakeAnswer): boolean {
  return wait > 0 && !part.policy.shadow;
}

function affectsOtherUnits({ part, wait }: TakeAnswer): boolean {
  return wait > 0 && (part.policy.shadow || part.policy.blockUs > 0);
}

/**
 * A policy may count several units for a key, such as requests and tokens, and each is a part of its own. If one of
 * them is denied, shadow mode charges none of them, and `blockFor` blocks all of them.
 */
function shareDenials(steps: KeySteps, answers: readonly TakeAnswer[], now: number): void {
  for (const units of groupBy(answers, ({ part }) => nameOfKey(part)).values()) {
    const wait = Math.max(...units.map((unit) => unit.wait));
    if (wait === 0) continue;

    // A block is not renewed while it lasts. A cost above the limit starts none, since no wait would allow that cost.
    const blockedUs = Math.max(...units.map((unit) => unit.blockedUs));
    const mayBlock = blockedUs === 0 && wait < Number.POSITIVE_INFINITY;
    const newlyBlocked = mayBlock ? blockOnCertainExcess(steps, units, now) : [];

    for (const unit of units) {
      const { shadow, blockUs } = unit.part.policy;
      if (!shadow && blockUs === 0) continue;
      unit.blockedUs = newlyBlocked.includes(unit) ? blockUs : blockedUs;
      unit.wait = Math.max(shadow ? wait : unit.wait, unit.blockedUs);
    }
  }
}

/** Blocks the units of a key if one of them has certainly exceeded a limit. Returns the units that it has blocked. */
function blockOnCertainExcess(
  steps: KeySteps,
  units: readonly TakeAnswer[],
  now: number,
): TakeAnswer[] {
  // In a full store, many keys share a count. A block there would hit all of them.
  const blockable = units.filter(
    ({ part, location }) => part.policy.blockUs > 0 && !isShared(location),
  );

  let isCertain = false;
  for (const unit of blockable) {
    const hasExceeded = recordDenial(steps, unit);
    isCertain ||= hasExceeded;
  }
  if (!isCertain) return [];

  for (const { part, location } of blockable) {
    location.table.block(location.slot, part.policy.blockUs, now);
  }
  return blockable;
}

/** Charges the cost of a part, and fills in its receipt, with which the units can be given back. */
function takePart(steps: KeySteps, command: TakeCommand, answer: TakeAnswer, now: number): void {
  const { permit = "", freshPermit, receiptUs = 0, record } = command;
  const { part, location, state } = answer;
  const { policy, key, cost } = part;
  const refunds = receiptUs > 0 ? steps.ledgers.keepRefunds(part, receiptUs, now) : undefined;

  answer.holdsPermit = permit !== "" && policy.hasPermits && cost > 0;
  let storedPermit = "";
  if (answer.holdsPermit) {
    // The caller's id may be a slice of a long string, which it would keep in memory.
    storedPermit = permitName(location, key, freshPermit ? permit : ownCopy(permit));
  }

  steps.reportCharge(policy, key, cost);
  if (changesCounts(command, part)) location.table.setChoice(location.slot, policy.choice);
  answer.receipt = takeFrom(policy.limits, state, { cost, permit: storedPermit }, refunds);

  // The units of a reservation count as held until it is settled.
  if (record?.holds && cost > 0 && !hasOnlyPermits(policy)) {
    const { ttlUs } = record;
    const hold = { at: latestStart(policy.limits, state), ends: now + ttlUs, ttlUs, held: cost };
    const afterAnyReset = Number.POSITIVE_INFINITY;
    steps.ledgers.changeHold(part, hold, afterAnyReset, now);
    answer.receipt = { ...answer.receipt, holdAt: hold.at };
  }
  location.table.recountBytes(location.slot);
}

/** Without a permit, a concurrency limit must have room, but counts nothing. */
function changesCounts({ permit = "" }: TakeCommand, { policy, cost }: Part): boolean {
  return cost > 0 && (permit !== "" || !hasOnlyPermits(policy));
}

/** Removes a new key that has nothing to store. Marks a known key that was denied, which protects it from eviction. */
function updateSlot(answer: TakeAnswer, wasCharged: boolean): void {
  const { table, slot } = answer.location;
  if (answer.isNewKey) {
    if (!wasCharged && answer.blockedUs === 0) table.remove(slot);
  } else if (answer.part.cost > 0 && answer.wait !== Number.POSITIVE_INFINITY) {
    table.markDenied(slot, answer.wait > 0);
  }
}
