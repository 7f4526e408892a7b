// The size of V8's heap. If a process exceeds it, V8 ends the process, so the limits on large inputs follow from it.

import { nodeModule } from "./node-module.ts";

const MIB = 2 ** 20;

/** Assumed on a platform that does not report its heap. */
const DEFAULT_HEAP_BYTES = 1_024 * MIB;

const SIZE_OPTION = /--max[-_]old[-_]space[-_]size=(\d+)/g;
const PERCENTAGE_OPTION = /--max[-_]old[-_]space[-_]size[-_]percentage[= ]([\d.]+)/g;

/**
 * The room for lasting objects. V8 reports only a sum that includes the young generation. By default that part is
 * small, but --max-old-space-size does not reduce it: with a value of 128, Node 26 may report 224 MiB.
 */
export const HEAP_BYTES = readHeapBytes();

export function readHeapBytes(): number {
  const reportedBytes = nodeModule("v8")?.getHeapStatistics().heap_size_limit;
  if (reportedBytes === undefined) return DEFAULT_HEAP_BYTES;

  return Math.min(readChosenBytes() || reportedBytes, reportedBytes);
}

/** Returns 0 if no size was chosen. In Node, a percentage wins over a size, and both win over a worker's limit. */
function readChosenBytes(): number {
  const share = readOption(PERCENTAGE_OPTION) / 100;
  if (share > 0) {
    const containerBytes = globalThis.process.constrainedMemory() || Infinity;
    return Math.floor(share * Math.min(containerBytes, nodeModule("os")!.totalmem()));
  }
  const workerMib = nodeModule("worker_threads")?.resourceLimits.maxOldGenerationSizeMb ?? 0;
  return (readOption(SIZE_OPTION) || workerMib) * MIB;
}

/** The last option wins. Node reads the variable before the command line. */
function readOption(pattern: RegExp): number {
  const { env, execArgv } = globalThis.process;
  const flags = [env.NODE_OPTIONS, ...execArgv].join(" ");
  const lastMatch = [...flags.matchAll(pattern)].at(-1);
  return Number(lastMatch?.[1] ?? 0);
}

/** Returns the end of an error message: the size of the heap, and how to get one of at least `neededBytes`. */
export function adviseHeap(neededBytes: number, heapBytes = HEAP_BYTES): string {
  const stepMib = 128;
  const advisedMib = stepMib * Math.ceil(Math.max(neededBytes, heapBytes + 1) / MIB / stepMib);
  return (
    `the heap has ${Math.floor(heapBytes / MIB)} MiB; ` +
    `for a larger one, set NODE_OPTIONS=--max-old-space-size=${advisedMib}`
  );
}
