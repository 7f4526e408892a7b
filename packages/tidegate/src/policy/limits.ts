// The factories for limits, such as tokenBucket(). They check their options.

import type { BlockLimit } from "../algorithms/block.ts";
import {
  CALENDAR_PERIODS,
  type CalendarPeriod,
  type CalendarStart,
  createCalendar,
  isTimeZone,
  USUAL_STARTS,
  WEEKDAYS,
} from "../algorithms/calendar.ts";
import { createCalendarWindowLimit } from "../algorithms/calendar-window.ts";
import { createConcurrencyLimit } from "../algorithms/concurrency.ts";
import type { CompiledLimit } from "../algorithms/dispatch.ts";
import { createFixedWindowLimit } from "../algorithms/fixed-window.ts";
import { createLeakyBucketLimit } from "../algorithms/leaky-bucket.ts";
import { createSlidingLogLimit } from "../algorithms/sliding-log.ts";
import { createSlidingWindowLimit } from "../algorithms/sliding-window.ts";
import {
  type BucketLimit,
  createTokenBucketLimit,
  MAX_FILL_US,
} from "../algorithms/token-bucket.ts";
import { parseDuration } from "../options/duration.ts";
import {
  BLOCKED_OR_UNLIMITED,
  MAX_UNITS,
  optionError,
  positiveInteger,
  validateFlag,
  validateNumber,
  validateOptions,
  validateWord,
} from "../options/options.ts";
import { type FieldName, invalid, show } from "../options/problem.ts";
import { parseRate } from "../options/rate.ts";

/** Names of policies and limits appear in Redis keys, metric labels and HTTP headers. */
const NAME = /^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$/;
const NAME_EXPECTED = '1 to 64 letters, digits, ".", "_" or "-", starting with a letter or digit';

/**
 * Returns `value` if it is a valid name for a policy or limit; otherwise throws INVALID_OPTION.
 */
export function validateName(field: FieldName, value: unknown): string {
  if (typeof value === "string" && NAME.test(value)) return value;
  throw optionError(field, NAME_EXPECTED, value);
}

/** Like validateName(), for the name of a policy. It is the last name of its own path. */
export function validatePolicyName(name: string): void {
  if (typeof name === "string" && NAME.test(name)) return;
  const sentence = `the name of a policy must be ${NAME_EXPECTED}`;
  throw invalid({ path: ["policies", String(name)], sentence, got: show(name) });
}

/** A limit made by tokenBucket(), fixedWindow() or another factory. */
export type LimitOption = Exclude<CompiledLimit, BlockLimit>;

/** Options of all limits. */
interface NamedOptions {
  /** Name in decisions and headers; derived from the policy's name by default. */
  readonly name?: string;
}

/** Options of limits that can be soft. */
interface SoftOptions extends NamedOptions {
  /** Never denies. Requests beyond the limit are admitted with `decision.soft` and take the units that are left. */
  readonly soft?: boolean;
}

/** A bucket of `capacity` units, refilled at the rate `refill`, e.g. "10/s". */
export interface TokenBucketOptions extends SoftOptions {
  /** The largest burst, in units. A new key starts with all of them. */
  readonly capacity: number;
  /** Rate at which units come back, such as "10/s" or "100/15m". */
  readonly refill: string;
}

/** At most `limit` units per `window`, e.g. "1m" or a number of milliseconds. */
export interface WindowOptions extends SoftOptions {
  /** Units per window. */
  readonly limit: number;
  /** A duration such as "60s" or "15m". A number means milliseconds. */
  readonly window: string | number;
}

/** At most `limit` units in each `window`, counted from 1970 in UTC: "1w" starts on Thursdays. */
export type FixedWindowOptions = WindowOptions;
/** At most `limit` units in the last `window`, estimated from two counters. */
export type SlidingWindowOptions = WindowOptions;
/** At most `limit` units in any `window`, exactly. */
export type SlidingLogOptions = WindowOptions;

/** Lets units pass at `rate`, e.g. "10/s", while up to `queue` units wait. */
export interface LeakyBucketOptions extends NamedOptions {
  /** Steady rate at which units pass, such as "10/s". */
  readonly rate: string;
  /** Units that may wait for their turn. Further requests are denied. */
  readonly queue: number;
}

/** At most `limit` units per day, week, month or year. */
export interface CalendarWindowOptions extends SoftOptions {
  /** Units per window. */
  readonly limit: number;
  /** Length of a window. */
  readonly per: CalendarPeriod;
  /**
   * First day of each window. For weeks: a weekday, default "monday". For months: 1 to 31, default 1; a month without
   * that day starts on its last day. For years: month and day, default "01-01".
   */
  readonly startsOn?: CalendarStart;
  /** IANA time zone such as "Europe/Berlin", or a fixed offset such as "UTC+05:30"; default "UTC". */
  readonly timeZone?: string;
}

/** At most `limit` units held at once. A permit expires after `lease`, e.g. "30s", unless it is extended. */
export interface ConcurrencyOptions extends NamedOptions {
  /** Units that may be held at once, up to 1,000,000. */
  readonly limit: number;
  /** Time until a permit expires unless it is extended, such as "30s". A number means milliseconds. */
  readonly lease: string | number;
}

/** `rate` in the long run, and bursts at `upTo` for the time `for`: `{ rate: "100/s", upTo: "150/s", for: "5s" }`. */
export interface BurstOptions {
  /** Rate in the long run, such as "100/s". */
  readonly rate: string;
  /** Rate during a burst, such as "150/s". */
  readonly upTo: string;
  /** Length of a burst, such as "5s". A number means milliseconds. */
  readonly for: string | number;
  /** Prefix of the two limits' names; by default, their names are derived from the policy's. */
  readonly name?: string;
}

/**
 * Creates a token bucket: bursts of up to `capacity` units, and the rate `refill` in the long run. In any span of
 * length t it admits at most capacity + rate × t.
 * @throws TidegateError INVALID_OPTION naming the option.
 */
export function tokenBucket(options: TokenBucketOptions): LimitOption {
  validateOptions("tokenBucket", options, ["capacity", "refill", "name", "soft"]);
  const capacity = validateUnits("capacity", options.capacity);
  const rate = parseRate("refill", options.refill);
  const limit = createTokenBucketLimit({ capacity, ...rate, ...readSoft(options) });
  validateBucket(limit, "refill", options.refill, `the capacity of ${capacity}`);
  return made(limit, options);
}

/**
 * Creates a fixed window: at most `limit` units per window. Windows are aligned to the epoch, so "1w" starts on
 * Thursdays; calendarWindow() has weeks and months. Bursts on both sides of a boundary can admit 2 × limit within one
 * window's length.
 * @throws TidegateError INVALID_OPTION naming the option.
 */
export function fixedWindow(options: FixedWindowOptions): LimitOption {
  return made(createFixedWindowLimit(readWindow("fixedWindow", options)), options);
}

/** Like fixedWindow(), but a key's first request starts its window. Only for the drop-in stores. */
export function windowFromFirstRequest(options: FixedWindowOptions): LimitOption {
  return made(createFixedWindowLimit(readWindow("fixedWindow", options), false), options);
}

/**
 * Creates a sliding window counter: at most `limit` units in the last window. The previous clock-aligned window counts
 * in proportion to its overlap, which is exact for evenly spread traffic. Any span of one window's length admits less
 * than 2 × limit.
 * @throws TidegateError INVALID_OPTION naming the option.
 */
export function slidingWindow(options: SlidingWindowOptions): LimitOption {
  return made(createSlidingWindowLimit(readWindow("slidingWindow", options)), options);
}

/**
 * Creates a sliding window log: at most `limit` units in any span of one window's length, exactly. It stores one entry
 * for each instant at which units were taken, so a key needs memory for up to `limit` entries.
 * @throws TidegateError INVALID_OPTION naming the option.
 */
export function slidingLog(options: SlidingLogOptions): LimitOption {
  const rule = readWindow("slidingLog", options);
  if (rule.limit > MAX_LOG_LIMIT) {
    const expected = `at most ${MAX_LOG_LIMIT}, as each unit can need its own memory (slidingWindow() allows more)`;
    throw optionError("limit", expected, rule.limit);
  }
  return made(createSlidingLogLimit(rule), options);
}

/** Limits the memory of a key: a log may need 16 bytes per unit. */
const MAX_LOG_LIMIT = 1_000_000;

/**
 * Creates a leaky bucket that works as a queue: units pass evenly spaced at `rate`. An early request is admitted with
 * the time to wait in `decision.delayMs`; if `queue` units are waiting already, it is denied.
 * @throws TidegateError INVALID_OPTION naming the option.
 */
export function leakyBucket(options: LeakyBucketOptions): LimitOption {
  validateOptions("leakyBucket", options, ["rate", "queue", "name"]);
  const queue = validateNumber("queue", options.queue, {
    least: 0,
    most: MAX_UNITS - 1,
    whole: true,
  });
  const rate = parseRate("rate", options.rate);
  const limit = createLeakyBucketLimit({ queue, ...rate, name: readName(options) });
  validateBucket(limit, "rate", options.rate, `a queue of ${queue}`);
  return made(limit, options);
}

/**
 * Creates a calendar window: at most `limit` units per day, week, month or year, in the local time of a time zone.
 * Bursts on both sides of a boundary can admit 2 × limit within one window's length.
 * @throws TidegateError INVALID_OPTION naming the option.
 */
export function calendarWindow(options: CalendarWindowOptions): LimitOption {
  validateOptions("calendarWindow", options, [
    "limit",
    "per",
    "startsOn",
    "timeZone",
    "name",
    "soft",
  ]);
  const limit = validateUnits("limit", options.limit);
  const period = validateWord("per", options.per, CALENDAR_PERIODS);
  const startsOn = readStart(period, options.startsOn);
  const { timeZone = "UTC" } = options;
  if (!isTimeZone(timeZone)) {
    const expected = 'a time zone such as "Europe/Berlin", "UTC" or "UTC+05:30"';
    throw optionError("timeZone", expected, timeZone);
  }
  const calendar = createCalendar(period, timeZone, startsOn);
  const rule = { limit, period, startsOn, timeZone, calendar, ...readSoft(options) };
  return made(createCalendarWindowLimit(rule), options);
}

/** Checks the first day of calendar windows. Returns undefined for the usual one. */
function readStart(period: CalendarPeriod, value: unknown): CalendarStart | undefined {
  if (value === undefined || value === USUAL_STARTS[period]) return undefined;
  switch (period) {
    case "day":
      throw optionError("startsOn", "left out for days, which start at midnight", value);
    case "week":
      return validateWord("startsOn", value, WEEKDAYS);
    case "month":
      return validateNumber("startsOn", value, { least: 1, most: 31, whole: true });
    case "year":
      if (typeof value === "string" && DAY_OF_YEAR.test(value)) return value;
      throw optionError("startsOn", 'month and day of each year, such as "04-01"', value);
  }
}

/** Month and day. February has 28 days, because each year must have the day. */
const DAY_OF_YEAR =
  /^(?:(?:0[1-9]|1[0-2])-(?:0[1-9]|1\d|2[0-8])|(?:0[13-9]|1[0-2])-(?:29|30)|(?:0[13578]|1[02])-31)$/;

/**
 * Creates a concurrency limit: at most `limit` units held at once, by permits that callers acquire and release. A
 * permit that is neither released nor extended expires with its lease.
 * @throws TidegateError INVALID_OPTION naming the option.
 */
export function concurrency(options: ConcurrencyOptions): LimitOption {
  validateOptions("concurrency", options, ["limit", "lease", "name"]);
  const limit = validateUnits("limit", options.limit, MAX_LOG_LIMIT, "each permit needs memory");
  const windowUs = parseDuration("lease", options.lease) * 1_000;
  return made(createConcurrencyLimit({ limit, windowUs, ...readSoft(options) }), options);
}

/**
 * Creates two token buckets for a policy: `limits: burst({ rate: "100/s", upTo: "150/s", for: "5s" })`. One is refilled
 * at `rate` and holds one second of it plus the burst, here 100 + 5 × 50 units. The other is refilled at `upTo` and
 * holds one second of it, here 150 units.
 * @throws TidegateError INVALID_OPTION naming the option.
 */
export function burst(options: BurstOptions): LimitOption[] {
  validateOptions("burst", options, ["rate", "upTo", "for", "name"]);
  const name = readName(options);
  const rate = parseRate("rate", options.rate);
  const upTo = parseRate("upTo", options.upTo);
  const forUs = parseDuration("for", options.for) * 1_000;
  const ratePerUs = rate.units / rate.periodUs;
  const upToPerUs = upTo.units / upTo.periodUs;
  if (upToPerUs <= ratePerUs) {
    throw optionError("upTo", `a rate above ${options.rate}`, options.upTo);
  }
  const second = 1_000_000;
  const sustained = Math.max(1, ratePerUs * second) + (upToPerUs - ratePerUs) * forUs;
  const capacity = Math.round(sustained);
  const peak = Math.max(1, Math.round(upToPerUs * second));
  const names =
    name === undefined ? [{}, {}] : [{ name: `${name}-rate` }, { name: `${name}-peak` }];
  return [
    tokenBucket({ capacity, refill: options.rate, ...names[0] }),
    tokenBucket({ capacity: peak, refill: options.upTo, ...names[1] }),
  ];
}

/** Checks a number of units. The reason for the maximum is for the error message. */
function validateUnits(
  field: string,
  value: unknown,
  most = MAX_UNITS,
  reason = "larger counts would not be exact",
): number {
  // What other rate limiters accept for "no limit".
  if (value === 0 || value === -1 || value === Number.POSITIVE_INFINITY || value === "unlimited") {
    throw optionError(field, "a positive integer", value, BLOCKED_OR_UNLIMITED);
  }
  return positiveInteger(field, value, most, reason);
}

function readName({ name }: NamedOptions): string | undefined {
  return name === undefined ? undefined : validateName("name", name);
}

function readSoft(options: SoftOptions): { name: string | undefined; soft: boolean } {
  return { soft: validateFlag("soft", options.soft), name: readName(options) };
}

function readWindow(factory: string, options: WindowOptions) {
  validateOptions(factory, options, ["limit", "window", "name", "soft"]);
  const limit = validateUnits("limit", options.limit);
  const windowUs = parseDuration("window", options.window) * 1_000;
  return { limit, windowUs, ...readSoft(options) };
}

/** Rejects rates that the bucket cannot compute exactly, and buckets that take more than 100 years to fill. */
function validateBucket(limit: BucketLimit, field: string, rate: string, holds: string): void {
  if (limit.windowUs > MAX_FILL_US) {
    throw invalid({ path: [field], wrong: `must fill ${holds} within 36500d`, got: show(rate) });
  }
  if (limit.limit * limit.units > 2 ** 52) {
    const expected = `a rate that stays exact with ${holds.replace(/^the /, "a ")}`;
    throw optionError(field, expected, rate, "write one with fewer digits, or use a window");
  }
}

/** Names of the factories, for error messages. */
export const LIMIT_FACTORIES =
  "tokenBucket(), fixedWindow(), slidingWindow(), slidingLog(), leakyBucket(), calendarWindow(), concurrency() " +
  "or burst()";

/** All limits that the factories made, with their options. A copy is unchecked, so it is not among them. */
const limitsMade = new WeakMap<object, object>();

function made(limit: LimitOption, options: object): LimitOption {
  limitsMade.set(limit, { ...options });
  return Object.freeze(limit);
}

/** Whether `value` was made by one of the factories. */
export function isLimit(value: unknown): value is LimitOption {
  return typeof value === "object" && value !== null && limitsMade.has(value);
}

/** Returns the algorithm of a limit and its options, as they were written. */
export function definitionOfLimit(limit: LimitOption): Record<string, string | number | boolean> {
  const given = Object.entries(limitsMade.get(limit)!).filter(([, value]) => value !== undefined);
  return { algorithm: limit.algorithm, ...Object.fromEntries(given) };
}
