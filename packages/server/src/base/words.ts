// Formats durations, shares and numbers for people.

import type { Cost } from "tidegate";
import { formatNumber } from "tidegate/internal/options";

export { formatNumber };

const MAX_LISTED_NAMES = 5;

/**
 * Formats a duration: "812 ms", "12.3 s", "2 m 5 s". Rounds up, so that a caller who waits that long has waited enough.
 */
export function formatDuration(milliseconds: number): string {
  if (milliseconds <= 999) return `${Math.ceil(milliseconds)} ms`;

  const tenths = Math.ceil(milliseconds / 100);
  if (tenths < 600) return `${tenths / 10} s`;

  const seconds = Math.ceil(milliseconds / 1_000);
  const amounts = [
    { amount: Math.floor(seconds / 86_400), unit: "d" },
    { amount: Math.floor(seconds / 3_600) % 24, unit: "h" },
    { amount: Math.floor(seconds / 60) % 60, unit: "m" },
    { amount: seconds % 60, unit: "s" },
  ];
  // Only the largest unit and the next one are shown.
  const largest = amounts.findIndex(({ amount }) => amount > 0);
  return amounts
    .slice(largest, largest + 2)
    .filter(({ amount }) => amount > 0)
    .map(({ amount, unit }) => `${amount} ${unit}`)
    .join(" ");
}

/** Formats a share, 0 to 1, as a percentage: "5 %". */
export function formatPercent(share: number): string {
  return `${Number((100 * share).toPrecision(3))} %`;
}

/** Lists the first five names: "a, b, c, d, e and 2 more". */
export function listFirstNames(names: readonly string[]): string {
  const shown = names.slice(0, MAX_LISTED_NAMES).join(", ");
  const more = names.length - MAX_LISTED_NAMES;
  return more > 0 ? `${shown} and ${more} more` : shown;
}

/** Formats a cost: "5", or "1,200 tokens and 2 images". */
export function formatCost(cost: Cost): string {
  if (typeof cost === "number") return formatNumber(cost);
  return Object.entries(cost)
    .map(([unit, amount]) => `${formatNumber(amount)} ${unit}`)
    .join(" and ");
}

/** The names of denials that no limit has decided, in words. The dashboard shows them too. */
export const DENIAL_WORDS: ReadonlyMap<string, string> = new Map([
  ["blocked", "blocked"],
  ["(fail-closed)", "store outage"],
  ["(overload)", "overload"],
  ["(quota)", "Envoy quota"],
  ["(other)", "other limits"],
]);

/** Escapes the characters that could control a terminal or end a line. JSON stays valid. */
export function printable(text: string): string {
  return text.replace(/[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu, escapeUnicode);
}

/** Writes each UTF-16 code unit as \uXXXX. */
export function escapeUnicode(text: string): string {
  return text.replace(/./gs, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`);
}

/** The effect of each onStoreFailure, as the rest of a sentence about one policy or several. */
export const OUTAGE_EFFECTS = {
  allow: { singular: "allows all requests", plural: "allow all requests" },
  deny: { singular: "denies all requests", plural: "deny all requests" },
  local: { singular: "is counted by each node alone", plural: "are counted by each node alone" },
  share: { singular: "is divided among the nodes", plural: "are divided among the nodes" },
};
