// A progress bar for terminals: one line that is rewritten. Prints nothing if the output is no terminal.

import type { Output } from "./context.ts";

const WIDTH = 30;

export interface ProgressBar {
  /** @param done 0 to 1. */
  show(done: number, label: string): void;
  /** Removes the line. */
  clear(): void;
}

export function createProgressBar(output: Output): ProgressBar {
  if (output.isTTY !== true) return { show() {}, clear() {} };
  let last = "";
  return {
    show(done, label) {
      const filled = Math.round(done * WIDTH);
      const bar = `${"█".repeat(filled)}${"░".repeat(WIDTH - filled)}`;
      const line = `  ${bar} ${String(Math.floor(done * 100)).padStart(3)} %  ${label}`;
      const shown = line.slice(0, (output.columns ?? 80) - 1);
      if (shown === last) return;
      last = shown;
      output.write(`\r\u001b[2K${shown}`);
    },
    clear() {
      if (last !== "") output.write("\r\u001b[2K");
      last = "";
    },
  };
}
