// Formats counts, for reports and for the messages of checks.

/** Formats a count: "0 keys", "1 key", "12,727 keys". */
export function sayCount(count: number, noun: string): string {
  return `${count.toLocaleString("en-US")} ${noun}${count === 1 ? "" : "s"}`;
}

/** Formats units: "1 unit", "2.5 units". */
export function sayUnits(units: number): string {
  return sayCount(Number(units.toFixed(2)), "unit");
}
