// Takes the costs of several parts in memory, all or nothing. A part is a cost for one key of one policy. The take
// first finds the wait of each part, and charges them only if none has to wait. Lua twin: redis/lua/take.lua.
//
// For example, a take costs 1 for a user and 1 for her team. The user has room, but the team must wait 2 s. So the
// answers have the waits 0 and 2 s, and neither key is charged.
//
// A policy in shadow mode never denies the take. If it is over its limit, only its own part is not charged.
//
// A take may come from a waiter, a job that waits in schedule(). Waiters of different limiters take turns by age.

import { WINDOW_START } from "../../algorithms/calendar-window/calendar.ts";
import {
  billLateUnits,
  billWithoutCounts,
  dateSpan,
  measureCounts,
} from "../../algorithms/calendar-window/periods/late-units.ts";
import {
  FINAL_AFTER_US,
  keepsPeriods,
} from "../../algorithms/calendar-window/periods/retention.ts";
import { peek } from "../../algorithms/decide.ts";
import type { CompiledLimit } from "../../algorithms/dispatch.ts";
import { waitForSlot } from "../../algorithms/leaky-bucket/arithmetic.ts";
import { type KeySpans, shiftSpans } from "../../algorithms/spans.ts";
import { latestStart } from "../../algorithms/state/holds.ts";
import { blockedFor, metadataOf } from "../../algorithms/state/metadata.ts";
import { type Receipt, takeFrom, takeSpansFrom } from "../../algorithms/state/receipts.ts";
import type { Refunds } from "../../algorithms/state/refunds.ts";
import { type State, stateOfLimit } from "../../algorithms/state/state.ts";
import { ownCopy } from "../../policy/counted-key.ts";
import { hasOnlyPermits } from "../../ports/parts.ts";
import type { Part, ServedUnits, TakeCommand, TakeWaiter } from "../../ports/store.ts";
import type { PartAnswer } from "../part-answer.ts";
import type { KeySteps } from "./key-steps.ts";
import { affectsSiblings, shareDenials } from "./sibling-parts.ts";
import { isShared, permitName } from "./tables/key-space.ts";
import { type KeyLocation, stateAt } from "./tables/policy-tables.ts";

/** The answer for one part. For speed, the three phases of a take fill in this one object instead of copying it. */
export interface TakeAnswer extends PartAnswer {
  // From locateKeys()
  readonly part: Part;
  readonly location: KeyLocation;
  /** Whether this take has added the key to the store. */
  readonly isNewKey: boolean;
  /** Whether served units have gone only to the key's bills. `state` is then a copy. */
  readonly isUncounted: boolean;

  // From decideParts()
  wait: number;
  readonly waits: number[];
  blockedUs: number;

  // From acceptServed()
  spans?: KeySpans;
  stopsAtLimit?: boolean | undefined;

  // From applyVerdict()
  receipt: PartAnswer["receipt"];
  holdsPermit: boolean;
  held: number;
  isBehind?: boolean;
}

type Verdict = "allowed" | "denied";

/** Returns an answer for each part. Their states point into the store, and are valid until its next operation. */
export function takeParts(steps: KeySteps, command: TakeCommand, now: number): TakeAnswer[] {
  const { parts } = command;
  const answers = locateKeys(steps, command, now);
  const verdict = command.served
    ? acceptServed(command.served, answers, now)
    : decideParts(steps, command, answers, now);
  for (const answer of answers) {
    applyVerdict(steps, command, answer, verdict);
  }

  // Logs and permits may have grown beyond the bound on memory.
  steps.space.trim(parts[0]!.policy, answers, now);
  return answers;
}

/** Finds or adds the key of each part, and never evicts one of them to make room for another. */
function locateKeys(steps: KeySteps, command: TakeCommand, now: number): TakeAnswer[] {
  const answers: TakeAnswer[] = [];
  for (const part of command.parts) {
    const unchanged = command.served && billFormerCalendar(steps, command, answers.length, now);
    const known = unchanged ?? steps.space.findAndConvert(part.policy, part.key, now);
    const location = known ?? steps.add(part, now, answers);
    answers.push({
      part,
      location,
      isNewKey: known === undefined && !isShared(location),
      isUncounted: unchanged !== undefined,
      state: unchanged ? steps.peek(part, 0, now).state : stateAt(location, now),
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

/** Only bills the units from before a change of the key's calendars. Returns undefined if they count as usual. */
function billFormerCalendar(
  { space }: KeySteps,
  { parts, served, record }: TakeCommand,
  index: number,
  now: number,
): KeyLocation | undefined {
  const { policy, key } = parts[index]!;
  const location = space.findAsStored(policy, key);
  if (location === undefined || record?.holds) return undefined;

  const { table, slot } = location;
  const limits = table.limitsOf(slot);
  if (joinCalendars(limits) === joinCalendars(policy.limits)) return undefined;

  const spans = served!.spans[index]![policy.limits.findIndex(keepsPeriods)] ?? [];
  const late = shiftSpans(spans, now - served!.now)
    .filter(({ units }) => units > 0)
    .map(({ units, at = now }) => ({ units, at }));
  const metadata = billWithoutCounts(limits, table.stateWithMetadata(slot, now), late);
  if (metadata === undefined) return undefined;

  table.changePeriods(slot, now, () => metadata);
  return location;
}

function joinCalendars(limits: readonly CompiledLimit[]): string {
  return limits.flatMap((limit) => (keepsPeriods(limit) ? limit.rule : [])).join(" ");
}

/** Units that a node has served already need no decision. This only moves their spans to the store's clock. */
function acceptServed(served: ServedUnits, answers: readonly TakeAnswer[], now: number): Verdict {
  for (const [index, answer] of answers.entries()) {
    answer.waits.fill(0);
    answer.blockedUs = blockedFor(answer.state);
    answer.stopsAtLimit = served.stopsAtLimit;
    answer.spans = served.spans[index]!.map((spans) => shiftSpans(spans, now - served.now));
  }
  return "allowed";
}

/** Fills in the wait of each part, and returns the verdict on the take. It may block keys, but charges nothing. */
function decideParts(
  steps: KeySteps,
  command: TakeCommand,
  answers: readonly TakeAnswer[],
  now: number,
): Verdict {
  for (let index = 0; index < answers.length; index += 1) {
    findWait(steps, command, answers[index]!, command.deniedUs?.[index] ?? 0);
  }
  const verdict = answers.some(deniesTake) ? "denied" : "allowed";

  // Shadow mode and `blockFor` spread a denial to the other parts of its policy and key. That leaves the verdict as is.
  if (answers.some(affectsSiblings)) shareDenials(steps, answers, now);
  return verdict;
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

/** Charges a part if the take is allowed and the part has no wait, and completes its answer. */
function applyVerdict(
  steps: KeySteps,
  command: TakeCommand,
  answer: TakeAnswer,
  verdict: Verdict,
): void {
  const { part, wait } = answer;
  const { now } = answer.state;
  if (command.waiter !== undefined) updateWaiter(steps, command.waiter, answer, verdict);

  const isTaken = verdict === "allowed" && wait === 0;
  if (isTaken) {
    takePart(steps, command, answer, now);
  } else if (changesCounts(command, part)) {
    // A denial is often the first check of a key on a smaller plan.
    answer.location.table.setDeniedChoice(answer.location.slot, part.policy.choice, now);
  }
  answer.held = steps.ledgers.heldFor(part, wait, now);
  updateSlot(answer, isTaken && changesCounts(command, part));
}

/** A waiter that is denied keeps its turn against the waiters of other limiters. */
function updateWaiter(
  { waiters }: KeySteps,
  waiter: TakeWaiter,
  answer: TakeAnswer,
  verdict: Verdict,
): void {
  const { part, state } = answer;
  if (verdict === "allowed") {
    waiters.remove(waiter, part, state.now);
  } else {
    waiters.add(waiter, part, state.now);
  }
  if (answer.wait > 0) answer.isBehind = waiters.isBehind(waiter, part, state.now);
}

/** Charges the cost of a part, and fills in its receipt, with which the units can be given back. */
function takePart(steps: KeySteps, command: TakeCommand, answer: TakeAnswer, now: number): void {
  const { permit = "", freshPermit, receiptUs = 0, record } = command;
  const { part, location, state, spans } = answer;
  const { policy, key, cost } = part;
  if (answer.isUncounted) {
    const none = policy.limits.map(() => []);
    answer.receipt = takeSpansFrom(policy.limits, state, { cost, spans: none });
    location.table.recountBytes(location.slot);
    return;
  }

  const refunds = receiptUs > 0 ? steps.ledgers.keepRefunds(part, receiptUs, now) : undefined;

  // A permit is a share of a concurrency limit. Its id is "" if the take asks for none.
  answer.holdsPermit = permit !== "" && policy.hasPermits && cost > 0;
  let storedPermit = "";
  if (answer.holdsPermit) {
    // The caller's id may be a slice of a long string, which it would keep in memory.
    storedPermit = permitName(location, key, freshPermit ? permit : ownCopy(permit));
  }

  steps.reportCharge(policy, key, spans ? countLasting(part, spans, now) : cost);
  const stored = spans && metadataOf(location.table.stateWithMetadata(location.slot, now)).choice;
  if (changesCounts(command, part)) location.table.setChoice(location.slot, policy.choice, now);
  answer.receipt = spans
    ? takeServed(answer, spans, refunds, stored!)
    : takeFrom(policy.limits, state, { cost, permit: storedPermit }, refunds);
  location.table.chargeInactive(location.slot, cost, now);

  const isReservation = record?.holds && cost > 0 && !hasOnlyPermits(policy);
  if (isReservation) {
    const holdAt = addHold(steps, answer, record.ttlUs, now);
    answer.receipt = { ...answer.receipt, holdAt };
  }
  location.table.recountBytes(location.slot);
}

/** Charges the units that a node has served, to the counts and to the closed periods of their time. */
function takeServed(
  { part: { policy, cost }, location, state, stopsAtLimit }: TakeAnswer,
  spans: KeySpans,
  refunds: readonly Refunds[] | undefined,
  storedChoice: string,
): Receipt {
  const before = measureCounts(policy.limits, state);
  const receipt = takeSpansFrom(policy.limits, state, { cost, spans, stopsAtLimit }, refunds);
  if (before === undefined) return receipt;

  const unitsOf = (ofLimit: State) =>
    spans[ofLimit.index]!.filter(({ units }) => units > 0).map((span) => dateSpan(ofLimit, span));
  location.table.changePeriods(location.slot, state.now, (limits, keyState) =>
    billLateUnits(limits, keyState, { unitsOf, before, storedChoice }),
  );
  return receipt;
}

/** Gossip's peers count a charge as new, so they get only the served units that count now under any limit. */
function countLasting({ policy }: Part, spans: KeySpans, now: number): number {
  const sums = policy.limits.map((limit, index) => {
    const isCarried =
      keepsPeriods(limit) &&
      now >= limit.calendar.boundariesAround(now)[WINDOW_START]! + FINAL_AFTER_US;
    const lasting = spans[index]!.filter(({ until }) => isCarried || until > now);
    return lasting.reduce((sum, { units }) => sum + units, 0);
  });
  return Math.max(...sums);
}

/** Counts the units of a reservation as held, until it is settled. Returns the instant under which they are filed. */
function addHold(steps: KeySteps, { part, state }: TakeAnswer, ttlUs: number, now: number): number {
  const at = latestStart(part.policy.limits, state);
  // A new hold must count even if the key was reset in the same microsecond.
  const afterAnyReset = Number.POSITIVE_INFINITY;
  steps.ledgers.changeHold(
    part,
    { at, ends: now + ttlUs, ttlUs, held: part.cost },
    afterAnyReset,
    now,
  );
  return at;
}

/** Whether taking the part writes anything. A concurrency limit counts only a take that asks for a permit. */
function changesCounts({ permit = "", served }: TakeCommand, { policy, cost }: Part): boolean {
  return (cost > 0 || served !== undefined) && (permit !== "" || !hasOnlyPermits(policy));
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
