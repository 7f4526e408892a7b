// Formats the numbers of limits for people.

const UNITS_US = [
  ["s", 1_000_000],
  ["m", 60_000_000],
  ["h", 3_600_000_000],
  ["d", 86_400_000_000],
] as const;

/** Formats a whole number with commas: "1,000". */
export function sayNumber(number: number): string {
  // Not toLocaleString(), whose first call takes 40 ms.
  return String(number).replace(/\B(?=(\d{3})+$)/g, ",");
}

/** Formats a rate, if possible per second, minute, hour or day: "10/s". */
export function sayRate({ units, periodUs }: { units: number; periodUs: number }): string {
  for (const [unit, microseconds] of UNITS_US) {
    const count = (units * microseconds) / periodUs;
    if (count >= 1 && Number.isInteger(count)) return `${sayNumber(count)}/${unit}`;
  }
  return `${sayNumber(units)}/${sayLength(periodUs)}`;
}

/** Formats a duration of whole milliseconds in the largest unit that needs no fraction: "15m". */
export function sayLength(microseconds: number): string {
  const found = UNITS_US.findLast(([, length]) => microseconds % length === 0);
  const [unit, length] = found ?? ["ms", 1_000];
  return `${microseconds / length}${unit}`;
}
