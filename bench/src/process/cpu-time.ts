// Reads the processor time of another process, on Linux.

import { readFileSync } from "node:fs";

const TICK_MS = 10;

/** Returns the processor time of a process; NaN if the system does not provide it. */
export function cpuMsOf(pid: number): number {
  try {
    const fields = readFileSync(`/proc/${pid}/stat`, "utf8").split(") ")[1]!.split(" ");
    return (Number(fields[11]) + Number(fields[12])) * TICK_MS;
  } catch {
    return Number.NaN;
  }
}
