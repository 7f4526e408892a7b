// Groups neighbouring test files into batches that run in one process each. A small file would otherwise spend most
// of its time on loading the sources, and on running them before V8 has optimized them.

import { readFileSync } from "node:fs";

/** The files of a batch run one after the other, so a run needs more batches than the machine has cores. */
const FILES_PER_BATCH = 40;
/** A file that changes or measures its whole process says so in a comment. */
const NEEDS_OWN_PROCESS = /^\/\/ Needs its own process\b/m;

/**
 * Returns lists of files, in the order of their first ones.
 * @param mayShare whether a file may join a batch.
 */
export function splitIntoBatches(files, mayShare) {
  const shared = files
    .filter((file) => mayShare(file) && !NEEDS_OWN_PROCESS.test(readFileSync(file, "utf8")))
    .sort();
  const batchByFile = new Map();
  for (let from = 0; from < shared.length; from += FILES_PER_BATCH) {
    const batch = shared.slice(from, from + FILES_PER_BATCH);
    for (const file of batch) batchByFile.set(file, batch);
  }
  return [...new Set(files.map((file) => batchByFile.get(file) ?? [file]))];
}
