// Handles signals. The first SIGINT or SIGTERM stops the service gracefully, the second at once. SIGHUP reloads the
// configuration, unless the terminal of the service was closed.

import { isatty } from "node:tty";
import { systemTimers, type Timers } from "tidegate-control/base";
import { EXIT } from "./context.ts";

/**
 * Ctrl-C under npm sends SIGINT twice: from the terminal and from npm. Two equal signals within this time count as one.
 */
const SAME_KEYPRESS_MS = 250;

/** The parts of the process that this file uses, for tests. */
export interface SignalPorts {
  readonly on: (signal: "SIGINT" | "SIGTERM" | "SIGHUP", handler: () => void) => void;
  readonly exit: (code: number) => void;
  readonly hasTerminal: () => boolean;
  readonly timers: Pick<Timers, "now">;
}

const PROCESS: SignalPorts = {
  on: (signal, handler) => process.on(signal, handler),
  exit: (code) => process.exit(code),
  hasTerminal: () => [0, 1, 2].some(isatty),
  timers: systemTimers,
};

/** Resolves on the first signal. A second one ends the process with code 1. */
export function stopSignal(
  reload?: () => void,
  { on, exit, hasTerminal, timers }: SignalPorts = PROCESS,
): Promise<void> {
  const hadTerminal = hasTerminal();
  const wasTerminalClosed = () => hadTerminal && !hasTerminal();

  return new Promise((resolve) => {
    let first: { readonly signal: string; readonly atMs: number } | undefined;
    const handle = (signal: string) => {
      const nowMs = timers.now();
      if (first === undefined) {
        first = { signal, atMs: nowMs };
        resolve();
      } else if (signal !== first.signal || nowMs - first.atMs > SAME_KEYPRESS_MS) {
        exit(EXIT.failed);
      }
    };

    on("SIGINT", () => handle("SIGINT"));
    on("SIGTERM", () => handle("SIGTERM"));
    on("SIGHUP", () => {
      if (reload === undefined || wasTerminalClosed()) handle("SIGHUP");
      else reload();
    });
  });
}
