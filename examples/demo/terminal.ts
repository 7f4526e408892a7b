// The output of the demo: colours, numbers, the status line and errors.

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

const ERASE_LINE = "\r\u001b[2K";

export interface Screen {
  write(text: string): void;
  /** On a terminal that is wide enough, the line replaces a status line directly before it. */
  writeStatus(line: string): void;
}

export function createScreen(output: NodeJS.WriteStream, statusWidth: number): Screen {
  const canReplace = output.isTTY && output.columns > statusWidth;
  let isOnStatusLine = false;

  function write(text: string) {
    output.write(isOnStatusLine ? `\n${text}\n` : `${text}\n`);
    isOnStatusLine = false;
  }

  function replaceStatus(line: string) {
    output.write(isOnStatusLine ? ERASE_LINE + line : line);
    isOnStatusLine = true;
  }

  return { write, writeStatus: canReplace ? replaceStatus : write };
}

/** Ends the demo with its message and exit code 2. */
export class DemoError extends Error {}
