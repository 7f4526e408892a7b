// Colours, numbers and errors for the output of the demo.

import { styleText } from "node:util";

/** Returns the text in a colour or style, if the output is a terminal that shows them. */
export function paint(color: "green" | "red" | "yellow" | "bold" | "dim", text: string): string {
  return styleText(color, text, { stream: process.stdout });
}

export function formatNumber(number: number): string {
  return number.toLocaleString("en-US");
}

/** Formats a duration, rounded up: "812 ms", "12.3 s". */
export function formatDuration(ms: number): string {
  return ms <= 999 ? `${Math.ceil(ms)} ms` : `${Math.ceil(ms / 100) / 10} s`;
}

/** Ends the demo with its message and exit code 2. */
export class DemoError extends Error {}
