// Watches files by polling. Events of the file system miss a swapped link, as in a ConfigMap of Kubernetes, and changes
// on network mounts.

import { stat } from "node:fs/promises";
import type { Timers } from "../base/timers.ts";

export const POLL_FILES_MS = 250;
/** Files that have stayed the same for this long count as complete. */
export const SETTLE_MS = 5_000;

/**
 * Calls `changed` when the files have changed and then stayed the same for one poll, so that a writer can finish. Also
 * calls it once at the start: the files may have changed since the caller read them.
 * @param paths the caller may change this list later.
 * @param settled is called after `changed`, if the files then stay the same for SETTLE_MS.
 * @returns a function that ends the watch.
 */
export function watchFiles(
  paths: readonly string[],
  timers: Pick<Timers, "every">,
  changed: () => void,
  settled?: () => void,
): () => void {
  let seen: string | undefined;
  let reported: string | undefined;
  let isPolling = false;
  let unchangedPolls = 0;
  return timers.every(POLL_FILES_MS, async () => {
    if (isPolling) return;
    isPolling = true;
    const version = (await Promise.all(paths.map(versionOf))).join();
    isPolling = false;
    if (version === seen && version !== reported) {
      reported = version;
      changed();
    }
    unchangedPolls = version === seen ? unchangedPolls + 1 : 0;
    if (unchangedPolls === SETTLE_MS / POLL_FILES_MS) settled?.();
    seen = version;
  });
}

function versionOf(path: string): Promise<string> {
  return stat(path, { bigint: true }).then(
    ({ ino, size, ctimeNs }) => `${ino} ${size} ${ctimeNs}`,
    () => "missing",
  );
}
