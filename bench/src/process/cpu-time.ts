// Reads the processor time of another process, on Linux.

import { readdirSync, readFileSync } from "node:fs";
import { cpus } from "node:os";

const TICK_MS = 10;
/** Positions of a user time in /proc/PID/stat, counted from the field after the name. The system time follows it. */
const OWN_TIMES = 11;
const ENDED_CHILDREN_TIMES = 13;

/** Returns the processor time of a process; NaN if the system does not provide it. */
export function cpuMsOf(pid: number): number {
  try {
    return readStatMs(pid, OWN_TIMES);
  } catch {
    return Number.NaN;
  }
}

/** Returns the processor time of this process's children that have ended. */
export function endedChildrenCpuMs(): number {
  return readStatMs(process.pid, ENDED_CHILDREN_TIMES);
}

/** Returns a function that reads for how many percent of the time since this call the machine's cores were idle. */
export function startIdleMeter(): () => number {
  const readIdleMs = () => cpus().reduce((sum, { times }) => sum + times.idle, 0) / cpus().length;
  const beforeMs = readIdleMs();
  const startMs = performance.now();
  return () => (100 * (readIdleMs() - beforeMs)) / (performance.now() - startMs);
}

function readStatMs(pid: number, userField: number): number {
  const fields = readFileSync(`/proc/${pid}/stat`, "utf8").split(") ")[1]!.split(" ");
  return (Number(fields[userField]) + Number(fields[userField + 1])) * TICK_MS;
}

/**
 * Returns a function that reads the microseconds which some processes and their children have spent since this call.
 * It uses the scheduler's statistics, because steps of 10 ms are too coarse for a short measurement.
 */
export function startCpuMeter(pids: readonly number[]): () => number {
  const before = new Map(pids.flatMap(readThreads));
  return () => {
    const spent = pids.flatMap(readThreads).map(([thread, ns]) => ns - (before.get(thread) ?? 0));
    return spent.reduce((sum, ns) => sum + ns, 0) / 1_000;
  };
}

/** Returns the nanoseconds of each thread of a process and its children. */
function readThreads(pid: number): [thread: string, ns: number][] {
  const read = (thread: string, file: string) =>
    readFileSync(`/proc/${pid}/task/${thread}/${file}`, "utf8").match(/\d+/g)?.map(Number) ?? [];
  const children = read(String(pid), "children").flatMap((child) => {
    try {
      return readThreads(child);
    } catch {
      // The child has just ended, as PostgreSQL's do with their connection.
      return [];
    }
  });
  const threads = readdirSync(`/proc/${pid}/task`);
  return [
    ...threads.map((thread): [string, number] => [thread, read(thread, "schedstat")[0]!]),
    ...children,
  ];
}
