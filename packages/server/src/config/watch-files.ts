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
  let seen: string | undefined;
  let unchangedPolls = 0;
  const poll = async () => {
    const paths = [...known.keys()];
    const versions = await Promise.all(
      paths.map((path) => stat(path, { bigint: true }).then(versionOf, () => MISSING)),
    );
    const version = versions.join();
    if (version === seen && version !== paths.map((path) => known.get(path)).join()) {
      for (const [index, path] of paths.entries()) known.set(path, versions[index]!);
      changed();
    }
    unchangedPolls = version === seen ? unchangedPolls + 1 : 0;
    if (unchangedPolls === SETTLE_MS / POLL_FILES_MS) settled?.();
    seen = version;
  };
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

function versionOf({ ino, size, ctimeNs }: BigIntStats): string {
  return `${ino} ${size} ${ctimeNs}`;
}
