// Ledgers: simple models that settle and refund are compared with. For each algorithm that gives units back, a ledger
// tracks the units in use, as a list of entries or in exact integers.

import assert from "node:assert/strict";
import type { Limit } from "tidegate";
import { ceilDivide, type Rule } from "../support/bucket-oracle.ts";
import { numbersOf } from "../support/numbers-of.ts";

/** Units in use of one limit. Instants are in microseconds, and never decrease. */
export interface Ledger {
  take(now: number, units: number): void;
  /** Takes the units even if they are not available; a bucket up to twice its limit. */
  charge(now: number, units: number): void;
  /** Gives back units that were taken at `takenAt`. Infinity means the latest ones. */
  give(now: number, units: number, takenAt: number): void;
  /** Units in use, a part of one counted as one. */
  used(now: number): number;
}

/** The `takenAt` of a refund that names no reservation. */
const LATEST = Number.POSITIVE_INFINITY;

/** Creates the ledger of a limit. A token bucket also needs its `rule`. */
export function createLedger(limit: Limit, rule?: Rule): Ledger {
  const { windowUs } = numbersOf(limit);
  const alignedStartOf = (now: number) => now - (now % windowUs);

  switch (limit.algorithm) {
    case "token-bucket":
      assert.ok(rule !== undefined);
      return createBucketLedger(limit, rule);
    case "fixed-window":
      return createWindowLedger(alignedStartOf);
    case "calendar-window":
      return createWindowLedger((now) => numbersOf(limit).calendar.boundariesAround(now)[1]!);
    case "sliding-window":
    case "sliding-log":
      return createLogLedger(windowUs);
    default:
      throw new Error(`${limit.algorithm} gives nothing back`);
  }
}

/**
 * Counts the units of each window.
 * @param startOf returns the start of the window of an instant.
 */
function createWindowLedger(startOf: (now: number) => number): Ledger {
  const countsByStart = new Map<number, number>();
  const countAt = (start: number) => countsByStart.get(start) ?? 0;
  const add = (start: number, units: number) => {
    countsByStart.set(start, Math.max(countAt(start) + units, 0));
  };

  return {
    take: (now, units) => add(startOf(now), units),
    charge: (now, units) => add(startOf(now), units),
    give: (now, units, takenAt) => add(startOf(takenAt === LATEST ? now : takenAt), -units),
    used: (now) => countAt(startOf(now)),
  };
}

function createLogLedger(windowUs: number): Ledger {
  const entries: { at: number; units: number }[] = [];

  return {
    take: (at, units) => entries.push({ at, units }),
    charge: (at, units) => entries.push({ at, units }),

    give(now, units, takenAt) {
      let left = units;
      for (const entry of entries.toReversed()) {
        if (now - entry.at >= windowUs) break;
        if (takenAt !== LATEST && entry.at !== takenAt) continue;

        const given = Math.min(left, entry.units);
        entry.units -= given;
        left -= given;
      }
    },

    used(now) {
      const inWindow = entries.filter(({ at }) => now - at < windowUs);
      return inWindow.reduce((sum, { units }) => sum + units, 0);
    },
  };
}

/** Counts in fractions of a unit, which are so small that each microsecond refills a whole number of them. */
function createBucketLedger(limit: Limit, rule: Rule): Ledger {
  const fractionsPerUnit = BigInt(rule.periodMs) * 1_000n;
  const fractionsPerUs = BigInt(rule.units);
  let usedFractions = 0n;
  let lastUs = 0;

  const addFractions = (fractions: bigint) => {
    usedFractions += fractions;
    if (usedFractions < 0n) usedFractions = 0n;
  };
  const refillUntil = (now: number) => {
    addFractions(-fractionsPerUs * BigInt(now - lastUs));
    lastUs = now;
  };
  const used = (now: number) => {
    refillUntil(now);
    return Number(ceilDivide(usedFractions, fractionsPerUnit));
  };
  const add = (now: number, units: number) => {
    refillUntil(now);
    addFractions(BigInt(units) * fractionsPerUnit);
  };

  return {
    used,
    take: add,
    give: (now, units) => add(now, -units),
    charge(now, units) {
      const roomForDebt = 2 * numbersOf(limit).limit - used(now);
      add(now, Math.max(Math.min(units, roomForDebt), 0));
    },
  };
}
