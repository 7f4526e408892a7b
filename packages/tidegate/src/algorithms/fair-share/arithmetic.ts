// Fair shares: all keys take from one bucket. Each key has a tag, which counts its units per weight. The farther the
// tag is ahead of a common clock, the more free units the key needs. The clock moves only while the bucket is more than
// half full, so flooding keys leave the other half to quiet ones. Lua twin: arithmetic.lua.
//
// Sources: start-time fair queueing (Goyal, Vin, Cheng 1996), dynamic thresholds (Choudhury, Hahne 1998).
// docs/decisions/0058-fair-shares.md has the rule and its reasons.

import type { Rate } from "../../options/rate.ts";
import type { LimitBase } from "../limit-base.ts";
import type { State } from "../state.ts";

/** One key's view of a common bucket of `limit` units, which regains `units` every `periodUs` microseconds. */
export interface FairShareLimit extends LimitBase, Rate {
  readonly algorithm: "fair-share";
  readonly weight: number;
  /** Has 0 units if the key has no guarantee. */
  readonly guaranteed: Rate;
}

/** Amounts are whole numbers of this fraction of a unit, because Redis replies with integers. */
const SCALE = 65_536;
const DAY_US = 86_400_000_000;

// The state begins with a copy of the common numbers. A store renews it before each operation, and writes it back after
// each change. So the state alone describes a decision.

/** Totals of the amounts that were taken, and that had returned by the instant FILLED_AT. */
const TAKEN = 0;
const RETURNED = 1;
const FILLED_AT = 2;
const CLOCK = 3;
/** Until this instant, a quarter of the bucket is reserved for guarantees. */
const RESERVED_UNTIL = 4;
export const COMMON_WIDTH = 5;
/** The key's own numbers. No tag is above TAKEN, unless the totals have started anew. */
const TAG = 5;
/** The largest of its recent costs. */
const SIZE = 6;
/** The amount in use of its guarantee, at the instant CHANGED_AT. */
const SPENT = 7;
const CHANGED_AT = 8;
const EXPIRES_AT = 9;

/** Returns the part of an amount that is still in use after `us` microseconds. */
function leftAfter({ units, periodUs }: Rate, amount: number, us: number): number {
  return Math.max(amount - Math.floor((us * units * SCALE) / periodUs), 0);
}

/** Returns the microseconds in which an amount returns. */
function timeFor({ units, periodUs }: Rate, amount: number): number {
  return amount > 0 ? Math.ceil((amount * periodUs) / (units * SCALE)) : 0;
}

/** Whether a guarantee is in use, but this request has none. Its use then stays, or a change of plan would renew it. */
function keepsSpent({ guaranteed }: FairShareLimit, spent: number): boolean {
  return spent > 0 && guaranteed.units === 0;
}

/** Returns the amounts of the rule, at `now`. */
function read(limit: FairShareLimit, { numbers, at, now }: State, minSize = 0) {
  const { guaranteed } = limit;
  const taken = numbers[at + TAKEN]!;
  const tag = numbers[at + TAG]!;
  const whole = limit.limit * SCALE;
  const used = leftAfter(limit, taken - numbers[at + RETURNED]!, now - numbers[at + FILLED_AT]!);
  const capacity = now < numbers[at + RESERVED_UNTIL]! ? whole * 0.75 : whole;
  const size = Math.max(numbers[at + SIZE]!, minSize);
  const idleUs = keepsSpent(limit, numbers[at + SPENT]!) ? 0 : now - numbers[at + CHANGED_AT]!;
  return {
    whole,
    used,
    capacity,
    size,
    idleUs,
    // A full bucket ends all debts.
    lead: used === 0 || tag > taken ? 0 : Math.max(tag - numbers[at + CLOCK]!, 0),
    slope: 1 / 16 + (16 * size) / (limit.weight * capacity),
    spent: guaranteed.units > 0 ? leftAfter(guaranteed, numbers[at + SPENT]!, idleUs) : 0,
    // The guarantee is a bucket of the key's own. All of them fit into the reserve if their rates fit into the refill.
    burst: Math.floor(
      ((whole / 4) * guaranteed.units * limit.periodUs) / (guaranteed.periodUs * limit.units),
    ),
  };
}

type Amounts = ReturnType<typeof read>;

/** Brings the state to `now`. The refill is not written: each write would round it down. */
export function advanceFairShare(limit: FairShareLimit, { numbers, at, now }: State): void {
  if (now >= numbers[at + EXPIRES_AT]!) numbers.fill(0, at + TAG, at + limit.width);
  // The clock may have been stepped back.
  numbers[at + FILLED_AT] = Math.min(numbers[at + FILLED_AT]!, now);
  numbers[at + CHANGED_AT] = Math.min(numbers[at + CHANGED_AT]!, now);
  // Renewed twice a day, so that a denial need not write.
  if (limit.guaranteed.units > 0 && numbers[at + RESERVED_UNTIL]! < now + DAY_US / 2)
    numbers[at + RESERVED_UNTIL] = now + DAY_US;
}

/** Returns the microseconds until the key's guarantee covers an amount. An unused one covers any. */
function untilCovered({ guaranteed }: FairShareLimit, { spent, burst }: Amounts, amount: number) {
  if (guaranteed.units === 0) return Number.POSITIVE_INFINITY;
  return timeFor(guaranteed, spent - Math.max(burst - amount, 0));
}

/**
 * Returns the microseconds until `cost` units are allowed: 0 for now, Infinity for never.
 * @param ahead units that other keys of the same call take first.
 * @param backsOff whether a key that is over its share waits longer. Others would take the first free units anyway.
 */
export function waitFairShare(
  limit: FairShareLimit,
  state: State,
  cost: number,
  ahead = 0,
  backsOff = true,
): number {
  if (cost === 0) return 0;
  if (cost + ahead > limit.limit) return Number.POSITIVE_INFINITY;
  const amounts = read(limit, state);
  const { whole, capacity, lead, slope } = amounts;
  const amount = cost * SCALE;
  const used = amounts.used + ahead * SCALE;
  const untilFull = timeFor(limit, amounts.used);
  const needed = Math.ceil(lead / slope);
  let wait = timeFor(limit, used + Math.max(amount, needed) - capacity);
  if (backsOff && needed > 0 && used + needed > capacity)
    wait = Math.max(wait, Math.floor(amounts.idleUs / 4));
  const untilFree = timeFor(limit, used + amount - whole);
  return Math.min(wait, untilFull, Math.max(untilCovered(limit, amounts, amount), untilFree));
}

/** Whether a key would be denied with half of the bucket free, even without its `held` units. No quiet key is. */
export function exceedsFairShare(limit: FairShareLimit, state: State, held: number): boolean {
  const { capacity, lead, slope } = read(limit, state);
  return (lead - (held * SCALE) / limit.weight) / slope > capacity / 2;
}

/** Takes `cost` units, which must be available. Returns whether the guarantee paid. */
export function takeFairShare(limit: FairShareLimit, state: State, cost: number): boolean {
  const { numbers, at } = state;
  const amounts = read(limit, state);
  const { capacity, lead, slope, size } = amounts;
  const amount = cost * SCALE;
  const isCovered = untilCovered(limit, amounts, amount) === 0;
  add(limit, state, amounts, amount, isCovered);
  if (isCovered) return true;
  numbers[at + CLOCK]! += Math.max(Math.floor(lead - slope * (capacity / 2 + size)), 0);
  numbers[at + SIZE] = Math.max(amount, size - amount / 16);
  return false;
}

/** Takes `units` even if they are not available. The bucket's debt ends at the capacity, the key's at 16 times it. */
export function chargeFairShare(limit: FairShareLimit, state: State, units: number): void {
  const amounts = read(limit, state);
  const { whole, used, lead } = amounts;
  const amount = Math.min(units * SCALE, Math.max(16 * whole - lead, 2 * whole - used));
  // The guarantee pays until it is in debt. Otherwise it would go on allowing small estimates of large costs.
  const isCovered = limit.guaranteed.units > 0 && amounts.spent <= amounts.burst;
  if (amount > 0) add(limit, state, amounts, amount, isCovered);
}

/** Adds the units in use of another common bucket, less those of `known`. Returns when its key in Redis expires. */
export function addCommonBucket(
  limit: FairShareLimit,
  state: State,
  other: State,
  known: State,
): number {
  for (const bucket of [state, other, known]) advanceFairShare(limit, bucket);
  const amount = Math.max(0, read(limit, other).used - read(limit, known).used);
  add(limit, state, read(limit, state), amount, false);
  return state.now + timeFor(limit, 2 * limit.limit * SCALE) + DAY_US;
}

/** Adds an amount to the bucket, and to the key's guarantee or else its tag. */
function add(
  limit: FairShareLimit,
  state: State,
  { whole, used, lead, spent }: Amounts,
  amount: number,
  isCovered: boolean,
): void {
  const { numbers, at } = state;
  // The totals start anew before they become inexact.
  const isAnew = numbers[at + TAKEN]! > 2 ** 52;
  if (isAnew) numbers[at + TAKEN] = used + lead;
  if (isAnew || used === 0) numbers[at + CLOCK] = numbers[at + TAKEN]! - lead;
  numbers[at + TAKEN]! += amount;
  const after = isCovered ? lead : lead + Math.ceil(amount / limit.weight);
  const inUse = Math.min(used + amount, Math.max(used, 2 * whole));
  write(limit, state, inUse, after, isCovered ? spent + amount : spent);
}

/**
 * Gives back `units`, except for those that have returned already: units return in the order in which they were taken,
 * and `mark` is the total up to these, negated if the guarantee paid. Without a mark, a key gets back no more than its
 * tag and its guarantee show: first to the guarantee, unless that is in debt and so cannot have paid last.
 */
export function giveFairShare(limit: FairShareLimit, state: State, units: number, mark: number) {
  const { used, lead, spent, burst } = read(limit, state);
  const later = state.numbers[state.at + TAKEN]! - Math.abs(mark);
  const owed = lead * limit.weight;
  const own = mark === Number.POSITIVE_INFINITY ? owed + spent : later < 0 ? 0 : used - later;
  const amount = Math.min(units * SCALE, used, own);
  if (amount <= 0) return;
  let covered = mark < 0 ? amount : 0;
  if (mark === Number.POSITIVE_INFINITY)
    covered =
      spent > Math.max(burst, amount) ? Math.max(amount - owed, 0) : Math.min(amount, spent);
  const after = Math.max(lead - Math.ceil((amount - covered) / limit.weight), 0);
  write(limit, state, used - amount, after, Math.max(spent - covered, 0));
}

function write(limit: FairShareLimit, state: State, used: number, lead: number, spent: number) {
  const { numbers, at, now } = state;
  numbers[at + RETURNED] = numbers[at + TAKEN]! - used;
  numbers[at + TAG] = numbers[at + CLOCK]! + lead;
  numbers[at + FILLED_AT] = now;
  // Expiry forgives the lead. The clock reaches the tag before that, unless the weights of all busy keys exceed SCALE.
  const keepUs = Math.max(timeFor(limit, lead * SCALE), timeFor(limit.guaranteed, spent));
  const expiresAt = now + Math.min(keepUs, DAY_US);
  if (keepsSpent(limit, numbers[at + SPENT]!)) {
    numbers[at + EXPIRES_AT] = Math.max(numbers[at + EXPIRES_AT]!, expiresAt);
    return;
  }
  numbers[at + SPENT] = spent;
  numbers[at + CHANGED_AT] = now;
  numbers[at + EXPIRES_AT] = expiresAt;
  if (keepUs === 0) numbers.fill(0, at + TAG, at + limit.width);
}

/** Estimates how many requests of one unit the key can make now. If that is above 0, the next one is allowed. */
export function remainingFairShare(limit: FairShareLimit, state: State): number {
  if (waitFairShare(limit, state, 1) > 0) return 0;
  const { whole, used, capacity, size, lead, slope, spent, burst } = read(limit, state, SCALE);
  const free = capacity - used;
  const untilStopped = SCALE + (slope * free - lead) / (slope + 1 / limit.weight);
  const shared = Math.min(Math.max(untilStopped, free - capacity / 2 - size - 16 * SCALE), free);
  const covered = Math.min(burst - spent, whole - used);
  return Math.max(Math.floor(Math.max(shared, covered) / SCALE), 1);
}

/** Returns the microseconds until the common bucket is full. */
export function resetAfterFairShare(limit: FairShareLimit, state: State): number {
  return timeFor(limit, read(limit, state).used);
}

/** Returns the microseconds until the key's own numbers expire. */
export function keptForFairShare({ numbers, at, now }: State): number {
  return Math.max(numbers[at + EXPIRES_AT]! - now, 0);
}

/** Adapts the state after the wall clock was changed by `us`. */
export function followClockFairShare({ numbers, at }: State, us: number): void {
  for (const instant of [FILLED_AT, RESERVED_UNTIL, CHANGED_AT, EXPIRES_AT])
    if (numbers[at + instant]) numbers[at + instant]! += us;
}
