// Adaptive: a concurrency limit that holds the mean latency of a backend at a target. Each answer moves the limit, as
// in LEDBAT (RFC 6817); below one request it becomes a pause, as in Swift (Kumar et al. 2020). It is counted only in
// memory, so it has no Lua twin. See docs/decisions/0059-a-limit-that-follows-the-backend.md.

import { advanceConcurrency, permitsOf } from "../concurrency/arithmetic.ts";
import type { LimitBase } from "../limit-base.ts";
import type { State } from "../state.ts";

/** `limit` is the most requests in flight of each priority, and `windowUs` the ttl of a permit. */
export interface AdaptiveLimit extends LimitBase {
  readonly algorithm: "adaptive";
  readonly targetUs: number;
  readonly floor: number;
}

/**
 * How work ended. "success": its latency moves the limit up or down. "overload": a timeout, 429, 503, 504 or 529, which
 * lowers the limit. "other": an unrelated error, or the caller left; it lowers the limit only if it was slow.
 */
export type WorkOutcome = "success" | "overload" | "other";

/** The answer of a backend to the holder of a permit. */
export interface BackendAnswer {
  readonly outcome: WorkOutcome;
  /** Default: the time since the permit's work began. */
  readonly latencyUs: number | undefined;
}

/** An adaptive limit after an answer. Limits are requests in flight; below 1, requests pause in between. */
export interface Adaptation {
  readonly normal: number;
  readonly high: number;
  /** The target in force. It is above the configured one while the backend is slower than that without load. */
  readonly targetMs: number;
  /** Only if this answer has raised the target: the latency without load. */
  readonly unloadedMs: number | undefined;
  /** Whether slow answers have kept the limit for normal priority near zero for long. */
  readonly isStarved: boolean;
}

/** The units of a permit with high priority; others have 1. So the units held are two counts in one number. */
export const HIGH = 2 ** 20;

// State: the permits and the four numbers of a concurrency limit, and these. A limit of 0 is FIRST_LIMIT.
const NORMAL_LIMIT = 4;
const HIGH_LIMIT = 5;
/** Evidence that the backend is slow without load, and its latency then. */
const EVIDENCE = 6;
const UNLOADED = 7;
/** Counts the successes at a limit near zero. Other successes lower it slowly. */
const STARVED = 8;
/** Instants: the ends of the pause, of the raised target, of recent high priority, and of the whole state. */
const PAUSED_UNTIL = 9;
const RAISED_UNTIL = 10;
const HIGH_UNTIL = 11;
const KEPT_UNTIL = 12;
/** The limit for normal priority after the first of a series of overloads, and 1 until a later request succeeds. */
const RECOVERED = 13;
const IS_FAILING = 14;
export const ADAPTIVE_WIDTH = 15;

const FIRST_LIMIT = 8;
/** Normal priority yields to high priority, because its target is lower. */
const NORMAL_RULE = { offset: NORMAL_LIMIT, factor: 1, gain: 1 / 8, floor: 0 };
const HIGH_RULE = { offset: HIGH_LIMIT, factor: 1.5, gain: 1 / 2, floor: 1 };
/** In targets: how long an idle key keeps its limits, and the period after which a raised target is measured anew. */
const PERIOD = 5_000;

const ruleOf = (cost: number) => (cost < HIGH ? NORMAL_RULE : HIGH_RULE);

function learned({ floor, limit }: AdaptiveLimit, { numbers, at }: State, cost: number): number {
  const rule = ruleOf(cost);
  return Math.min(Math.max(numbers[at + rule.offset] || FIRST_LIMIT, rule.floor, floor), limit);
}

function inFlight({ numbers, at }: State, cost: number): number {
  return cost < HIGH ? numbers[at]! % HIGH : Math.floor(numbers[at]! / HIGH);
}

function pauseOf({ numbers, at, now }: State, cost: number): number {
  return cost < HIGH ? Math.max(numbers[at + PAUSED_UNTIL]! - now, 0) : 0;
}

/** Removes expired permits, and the limits of an idle key. An expiry says nothing about the backend. */
export function advanceAdaptive(state: State): void {
  const { numbers, at, now } = state;
  advanceConcurrency(state);
  if (numbers[at] === 0 && now >= numbers[at + KEPT_UNTIL]!)
    numbers.fill(0, at, at + ADAPTIVE_WIDTH);
}

/** Returns the requests that may be in flight with the priority of `cost`. */
export function limitAdaptive(limit: AdaptiveLimit, state: State, cost: number): number {
  return Math.ceil(learned(limit, state, cost));
}

export function remainingAdaptive(limit: AdaptiveLimit, state: State, cost: number): number {
  if (pauseOf(state, cost) > 0) return 0;
  return Math.max(limitAdaptive(limit, state, cost) - inFlight(state, cost), 0);
}

/** Returns 0 if there is room; otherwise the microseconds after which there may be. */
export function waitAdaptive(limit: AdaptiveLimit, state: State, cost: number): number {
  if (cost === 0 || remainingAdaptive(limit, state, cost) > 0) return 0;
  return pauseOf(state, cost) || limit.targetUs;
}

/** Returns the microseconds for which an idle key keeps its limits. */
export function keptAdaptive({ numbers, at, now }: State): number {
  return numbers[at + KEPT_UNTIL]! - now;
}

/** Moves the instants after the wall clock was changed by `us`. */
export function followClockAdaptive({ numbers, at }: State, us: number): void {
  for (let offset = at + PAUSED_UNTIL; offset <= at + KEPT_UNTIL; offset += 1)
    if (numbers[offset] !== 0) numbers[offset]! += us;
}

/** Moves the limit by the answer for a permit, before that is released. Returns undefined if it is not held. */
export function adapt(
  limit: AdaptiveLimit,
  state: State,
  id: string,
  answer: BackendAnswer,
): Adaptation | undefined {
  const { numbers, at, now } = state;
  const permit = permitsOf(state).find(id);
  if (permit === undefined) return undefined;
  const { units, startsAt } = permit;
  const { outcome, latencyUs = Math.max(now - startsAt, 0) } = answer;
  if (units >= HIGH) numbers[at + HIGH_UNTIL] = now + 100 * limit.targetUs;
  const isRaised = units < HIGH && outcome === "success" && raiseTarget(limit, state, latencyUs);
  const raisedUs = now < numbers[at + RAISED_UNTIL]! ? 2 * numbers[at + UNLOADED]! : 0;
  const targetUs = Math.max(limit.targetUs, raisedUs);
  const { offset, factor, gain } = ruleOf(units);
  const before = learned(limit, state, units);
  let step = outcome === "overload" ? -2 : gain * Math.max(1 - latencyUs / (factor * targetUs), -2);
  if (units < HIGH && permit.lowest === 0) step = recover(state, outcome, before, step);
  // A limit that is hardly used does not grow.
  if (step < 0 || (outcome === "success" && before < 2 * inFlight(state, units) + FIRST_LIMIT)) {
    if (step < 0) beginDecrease(state, units, before);
    numbers[at + offset] = Math.max(
      before + step,
      Math.min(permit.lowest, before),
      lowestOf(before),
    );
    const pauseUs = Math.round(limit.targetUs * (1 / learned(limit, state, units) - 1));
    if (units < HIGH) numbers[at + PAUSED_UNTIL] = pauseUs > 0 ? now + pauseUs : 0;
  }
  if (units < HIGH && outcome === "success")
    numbers[at + STARVED] = Math.max(numbers[at + STARVED]! + (before <= 0.1 ? 1 : -1 / 32), 0);
  const isStarved = numbers[at + STARVED]! >= 50;
  if (isStarved || raisedUs > 0) numbers[at + STARVED] = 0;
  numbers[at + KEPT_UNTIL] = now + PERIOD * limit.targetUs;
  return {
    normal: learned(limit, state, 1),
    high: learned(limit, state, HIGH),
    targetMs: targetUs / 1_000,
    unloadedMs: isRaised ? numbers[at + UNLOADED]! / 1_000 : undefined,
    isStarved,
  };
}

/**
 * Returns the step for normal priority. Callers who retry at once make a series of overloads out of a short
 * outage. If the backend is fast again afterwards, the limit undoes all but the first decrease at eight times its gain,
 * like TCP's slow start (RFC 5681).
 */
function recover({ numbers, at }: State, outcome: WorkOutcome, current: number, step: number) {
  if (outcome === "other") return step;
  if (step < 0 && numbers[at + IS_FAILING] === 0)
    numbers[at + RECOVERED] = outcome === "overload" ? lowestOf(current) : 0;
  numbers[at + IS_FAILING] = outcome === "overload" ? 1 : 0;
  return step > 0 ? Math.max(Math.min(8 * step, numbers[at + RECOVERED]! - current), step) : step;
}

/** Returns the end of one decrease: a quarter below the limit, or 2 below it, but at least its half. */
function lowestOf(current: number): number {
  return Math.max(Math.min(0.75 * current, current - 2), current / 2);
}

/**
 * Lets the requests in flight with the priority of `cost` share one decrease, unless they are part of an earlier one.
 * They began under the old limit, so together they show one failure.
 */
function beginDecrease(state: State, cost: number, current: number): void {
  for (const permit of permitsOf(state).held.values())
    if (permit.startsAt <= state.now && ruleOf(permit.units) === ruleOf(cost))
      permit.lowest ||= lowestOf(current);
}

/**
 * Collects evidence that the backend misses the target even without load, and returns true once that is certain. The
 * queue of other nodes is no evidence: they hold it at the target, or at 1.5 times that with high priority. The raised
 * target ends at the same time on all nodes, so that they drain the queue together before they measure again.
 */
function raiseTarget(limit: AdaptiveLimit, state: State, latencyUs: number): boolean {
  const { numbers, at, now } = state;
  const { targetUs, floor } = limit;
  const current = learned(limit, state, 1);
  const isLow = current <= Math.max(floor, 1 / 4);
  if (current >= 1 && !isLow) numbers[at + EVIDENCE] = 0;
  if (!isLow || inFlight(state, 1) > 1 || now < numbers[at + RAISED_UNTIL]!) return false;
  const explained = now < numbers[at + HIGH_UNTIL]! ? 2 : 1.15;
  const before = numbers[at + EVIDENCE]!;
  const evidence = Math.max(before + Math.min(latencyUs / targetUs - explained, 1 / 2), 0);
  numbers[at + UNLOADED]! += (latencyUs - numbers[at + UNLOADED]!) / (before === 0 ? 1 : 4);
  numbers[at + EVIDENCE] = evidence < 2 ? evidence : 0;
  if (evidence < 2) return false;
  numbers[at + RAISED_UNTIL] = now - (now % (PERIOD * targetUs)) + PERIOD * targetUs;
  numbers[at + NORMAL_LIMIT] = Math.max(current, 1);
  return true;
}
