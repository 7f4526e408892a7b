// Watches files by polling. Events of the file system miss a swapped link, as in a ConfigMap of Kubernetes, and changes
// on network mounts.

import { type BigIntStats, statSync } from "node:fs";
import { stat } from "node:fs/promises";
import { type Timers, withoutOverlap } from "tidegate-control/base";

export const POLL_FILES_MS = 250;
/** Files that have stayed the same for this long count as complete. */
export const SETTLE_MS = 5_000;

/** The version of each file just before it was read, by its full path. "" stands for an unknown version. */
export type Versions = Map<string, string>;

/**
 * Calls `changed` when the files differ from `known`, and have stayed the same for one poll: a writer can finish.
 * @param known is updated before each call. The caller may also change it.
 * @param settled is called when the files have stayed the same for SETTLE_MS.
 * @returns a function that ends the watch.
 */
export function watchFiles(
  known: Versions,
  timers: Pick<Timers, "every">,
  changed: () => void,
  settled?: () => void,
): () => void {
  let previousPoll: string | undefined;
  let stablePolls = 0;

  async function poll(): Promise<void> {
    const paths = [...known.keys()];
    const versions = await Promise.all(paths.map(pollFileVersion));
    const thisPoll = versions.join();
    const isStable = thisPoll === previousPoll;
    const isKnown = thisPoll === paths.map((path) => known.get(path)).join();

    if (isStable && !isKnown) {
      for (const [index, path] of paths.entries()) known.set(path, versions[index]!);
      changed();
    }

    stablePolls = isStable ? stablePolls + 1 : 0;
    if (stablePolls === SETTLE_MS / POLL_FILES_MS) settled?.();
    previousPoll = thisPoll;
  }

  return timers.every(POLL_FILES_MS, withoutOverlap(poll));
}

const MISSING = "missing";

export function readFileVersion(path: string): string {
  try {
    return versionOf(statSync(path, { bigint: true }));
  } catch {
    return MISSING;
  }
}

function pollFileVersion(path: string): Promise<string> {
  return stat(path, { bigint: true }).then(versionOf, () => MISSING);
}

function versionOf({ ino, size, ctimeNs }: BigIntStats): string {
  return `${ino} ${size} ${ctimeNs}`;
}
