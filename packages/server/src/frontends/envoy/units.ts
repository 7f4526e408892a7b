// Envoy's units of time. A month has 30 days, and a year 365.

/** The longest first. `code` is the number on the wire; `count` and `suffix` form a duration of Tidegate. */
export const UNITS = [
  { name: "year", code: 6, seconds: 31_536_000, count: 365, suffix: "d" },
  { name: "month", code: 5, seconds: 2_592_000, count: 30, suffix: "d" },
  { name: "week", code: 7, seconds: 604_800, count: 7, suffix: "d" },
  { name: "day", code: 4, seconds: 86_400, count: 1, suffix: "d" },
  { name: "hour", code: 3, seconds: 3_600, count: 1, suffix: "h" },
  { name: "minute", code: 2, seconds: 60, count: 1, suffix: "m" },
  { name: "second", code: 1, seconds: 1, count: 1, suffix: "s" },
] as const;

export const MAX_UINT32 = 2 ** 32 - 1;

/** Returns a duration such as "30s". */
export function windowOf({ count, suffix }: (typeof UNITS)[number], multiplier: number): string {
  return `${count * multiplier}${suffix}`;
}
