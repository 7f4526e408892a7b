// Formats counts for the messages of checks.

/** Formats a count: "0 keys", "1 key", "12,727 keys". */
export function formatCount(count: number, noun: string): string {
  return `${count.toLocaleString("en-US")} ${noun}${count === 1 ? "" : "s"}`;
}

/** Formats units: "1 unit", "2.5 units". */
export function formatUnits(units: number): string {
  return formatCount(Number(units.toFixed(2)), "unit");
}
