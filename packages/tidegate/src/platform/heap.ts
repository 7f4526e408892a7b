// The size of V8's heap. If a process exceeds it, V8 ends the process, so the limits on large inputs follow from it.

import { nodeModule } from "./node-module.ts";

const MIB = 2 ** 20;

/** Assumed on a platform that does not report its heap. */
const DEFAULT_HEAP_BYTES = 1_024 * MIB;

const SIZE_OPTION = /--max[-_]old[-_]space[-_]size=(\d+)/g;

/**
 * The room for lasting objects. V8 reports only a sum that includes the young generation. By default that part is
 * small, but --max-old-space-size does not reduce it: with a value of 128, Node 24 may report 320 MiB.
 */
export const HEAP_BYTES = readHeapBytes();

function readHeapBytes(): number {
  const reportedBytes = nodeModule("v8")?.getHeapStatistics().heap_size_limit;
  if (reportedBytes === undefined) return DEFAULT_HEAP_BYTES;

  // The last option wins. Node reads the variable before the command line.
  const { env, execArgv } = globalThis.process;
  const option = [...`${env.NODE_OPTIONS} ${execArgv}`.matchAll(SIZE_OPTION)].at(-1);
  const chosenBytes = Number(option?.[1]) * MIB;
  return chosenBytes > 0 ? Math.min(chosenBytes, reportedBytes) : reportedBytes;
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
