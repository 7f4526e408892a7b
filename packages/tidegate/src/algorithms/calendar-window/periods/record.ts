// The record of a key's closed periods, and its stored form. Every store keeps the same string, and decodes it only
// when a period closes, is corrected or is read. Lua twin: record.lua. Reasons: docs/design/periods.md.
//
//   head;open periods;closed period;closed period...
//
//   head            version until
//   open periods    since:recorded for each limit that keeps its periods, or nothing if all are 0
//   closed period   name rule start end used size granted closedBy plan
//
// All instants are in microseconds.

import { DAY_US } from "../../../platform/time-units.ts";
import type { CalendarPeriod } from "../calendar.ts";
import { KEPT_DAYS } from "./retention.ts";
import type { Terms } from "./terms.ts";

/** A new version needs a reader for the earlier ones; see docs/design/formats.md. */
const VERSION = "1";

/** A key whose limits change all the time would otherwise get a period for each request. */
const MAX_PERIODS = 64;

/** "old" marks a total that Tidegate 0.1 or 0.2 has kept; see old-totals.ts. */
export type ClosedBy = "end" | "reset" | "move" | "change" | "old";

export interface StoredPeriod extends Terms {
  /** The rule of its limit, which names the calendar. */
  readonly rule: string;
  /** 0 if it is unknown. */
  start: number;
  end: number;
  /** Below 0 if the refunds for earlier periods exceed its own units. */
  used: number;
  readonly closedBy: ClosedBy;
}

/** How the current period of a limit differs from the window of its count, as after a reset or a change of limits. */
export interface OpenPeriod {
  /** When the period began, if that was after the start of the window. Otherwise 0. */
  readonly since: number;
  /** The own units of the count that belong to closed periods. They still limit the key, but are not billed twice. */
  readonly recorded: number;
}

export const WHOLE_WINDOW: OpenPeriod = { since: 0, recorded: 0 };

export interface PeriodRecord {
  /** When the record may be deleted. */
  until: number;
  /** By limit that keeps its periods. A missing element is WHOLE_WINDOW. */
  open: OpenPeriod[];
  /** It also has the drafts of current periods; see drafts.ts. */
  readonly closed: StoredPeriod[];
}

export function periodOfRule(rule: string): CalendarPeriod {
  return rule.split(",")[1] as CalendarPeriod;
}

/** Returns the instant until which a period of this rule is kept. */
export function keptUntil({ rule, end }: Pick<StoredPeriod, "rule" | "end">): number {
  return end + KEPT_DAYS[periodOfRule(rule)] * DAY_US;
}

/** Returns the end of the period that ended last by `now`; 0 if there is none. */
export function lastEndOf({ closed }: PeriodRecord, now: number): number {
  return Math.max(0, ...closed.map(({ end }) => end).filter((end) => end <= now));
}

/** Adds a period. If the clock was stepped back, the record may have one with these dates, which gets its units. */
export function addPeriod(record: PeriodRecord, period: StoredPeriod): void {
  const { name, rule, start, end } = period;
  const same = record.closed.find(
    (other) =>
      other.name === name && other.rule === rule && other.start === start && other.end === end,
  );
  if (same === undefined) record.closed.push(period);
  else same.used += period.used;

  record.until = Math.max(record.until, keptUntil(period));
  if (record.closed.length > MAX_PERIODS) removeOne(record.closed);
}

/**
 * Joins a period that was closed early with the next one of its limit, choosing the two whose ends are nearest. If
 * there is no such pair, the oldest period goes.
 */
function removeOne(closed: StoredPeriod[]): void {
  let nearest: { index: number; next: StoredPeriod; gap: number } | undefined;
  const lastIndexByName = new Map<string, number>();
  for (const [nextIndex, next] of closed.entries()) {
    const index = lastIndexByName.get(next.name);
    lastIndexByName.set(next.name, nextIndex);
    if (index === undefined || closed[index]!.closedBy === "end") continue;

    const gap = Math.abs(next.end - closed[index]!.end);
    if (nearest === undefined || gap < nearest.gap) nearest = { index, next, gap };
  }

  const [removed] = closed.splice(nearest?.index ?? 0, 1) as [StoredPeriod];
  if (nearest === undefined) return;

  const { next } = nearest;
  next.start = Math.min(next.start, removed.start);
  next.end = Math.max(next.end, removed.end);
  next.used += removed.used;
}

/** Returns "" for a record that is no longer needed. */
export function encodeRecord({ until, open, closed }: PeriodRecord, now: number): string {
  if (until <= now) return "";

  const isUsual = open.every(({ since, recorded }) => since === 0 && recorded === 0);
  const openFields = isUsual ? [] : open.map(({ since, recorded }) => `${since}:${recorded}`);
  const periods = closed.map(({ name, rule, start, end, used, size, granted, closedBy, plan }) =>
    [name, rule, start, end, used, size, granted, closedBy, plan].join(" "),
  );
  return [`${VERSION} ${until}`, openFields.join(" "), ...periods].join(";");
}

/** Leaves out the periods that have expired at `now`. The text is "" if the key has no record. */
export function decodeRecord(text: string, now: number): PeriodRecord {
  const until = untilOfRecord(text);
  if (until <= now) return { until: 0, open: [], closed: [] };

  const [, open = "", ...periods] = text.split(";");
  return {
    until,
    open: open === "" ? [] : open.split(" ").map(decodeOpenPeriod),
    closed: periods.map(decodePeriod).filter((period) => keptUntil(period) > now),
  };
}

/**
 * Returns the `until` of a stored record; 0 for "".
 * @throws Error if a later version has written it.
 */
export function untilOfRecord(text: string): number {
  if (text === "") return 0;
  if (!text.startsWith(`${VERSION} `)) {
    throw new Error("its closed periods need a newer version of Tidegate");
  }
  return Number(text.slice(VERSION.length + 1, text.indexOf(";")));
}

function decodeOpenPeriod(text: string): OpenPeriod {
  const [since, recorded] = text.split(":");
  return { since: Number(since), recorded: Number(recorded) };
}

function decodePeriod(text: string): StoredPeriod {
  const [name = "", rule = "", start, end, used, size, granted, closedBy, plan = ""] =
    text.split(" ");
  return {
    name,
    rule,
    start: Number(start),
    end: Number(end),
    used: Number(used),
    size: Number(size),
    granted: Number(granted),
    closedBy: closedBy as ClosedBy,
    plan,
  };
}

const PERIOD_PATTERN = String.raw`;[\w./-]+ 6c[wp],(day|week|month|year),[\w/+-]+( -?\d{1,16}){5} [a-z]+ [\w.-]*`;
const RECORD_PATTERN = new RegExp(
  `^${VERSION} \\d{1,16};[\\d: -]*(${PERIOD_PATTERN}){0,${MAX_PERIODS}}$`,
);

/** Whether a text from another node is a record of this version. */
export function isRecord(text: string): boolean {
  return RECORD_PATTERN.test(text);
}
