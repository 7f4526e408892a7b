// Removes spent lifts from the log of changes, so that they cannot lift a later block after a restart. A lift is an
// operator's unblock of a block in the configuration file; see lifts.ts in tidegate-control.
//
// During a rollout, some nodes still have the file with the block, and a removal would block the key there again. So it
// waits until all nodes have the same file.

import { type Change, type Cluster, NO_POLICIES, type SharedClock } from "tidegate-control";
import { type Timers, withoutOverlap } from "tidegate-control/base";
import type { Control } from "./control.ts";
import { type Edit, toChanges } from "./edits.ts";
import { ROLLOUT_MS } from "./reload-log.ts";

const CHECK_EVERY_MS = 1_000;

interface ClusterNode {
  readonly name: string;
  readonly control: Control;
  readonly sharedClock: SharedClock;
  readonly timers: Timers;
  readonly otherReports: Cluster["reports"];
}

/** The part of another node's report that identifies its file. */
interface FileReport {
  readonly status: { readonly fileHash: string; readonly application?: unknown };
}

/** Returns a function that stops it. */
export function startRemovingSpentLifts(node: ClusterNode): () => void {
  const { control, timers } = node;
  let waitsSinceMs: number | undefined;

  async function removeWhenDue(): Promise<void> {
    if (control.changes.log.spentLifts.size === 0) return;

    // Services that share a Redis may have different files for good.
    waitsSinceMs ??= timers.now();
    const isOverdue = timers.now() - waitsSinceMs >= ROLLOUT_MS;
    if (!isOverdue && !(await haveAllSameFile(node))) return;

    await removeSpentLifts(node);
    waitsSinceMs = undefined;
  }

  // The node reports an unreachable log already, and the timer tries again.
  const attempt = withoutOverlap(() => removeWhenDue().catch(() => undefined));
  return timers.every(CHECK_EVERY_MS, attempt);
}

/** A node without a report does not count, because it may have crashed. */
async function haveAllSameFile({ control, otherReports }: ClusterNode): Promise<boolean> {
  const reports = await otherReports();
  return reports.values().every((json) => {
    if (json === undefined) return true;
    const { application, fileHash } = (JSON.parse(json) as FileReport).status;
    return application || fileHash === NO_POLICIES || fileHash === control.policies.fileHash;
  });
}

async function removeSpentLifts({ control, sharedClock, name }: ClusterNode): Promise<void> {
  const { changes, policies } = control;
  const { spentLifts } = changes.log;
  const lifts = [...spentLifts];
  const by = { author: name, caller: name, reason: "the unblock is out of date" };
  const toRemoval = ({ kind, policy, key }: Change): Edit => ({ kind, policy, key, value: null });

  await changes.update((log) => {
    // Another node may have removed one, or an operator may have replaced it.
    const nowMs = sharedClock.nowMs();
    const inForce = lifts.filter((lift) => log.inForce(lift, nowMs) === lift);
    const edits = inForce.map((lift) => ({ ...toRemoval(lift), ...by }));
    return toChanges(log, edits, policies, nowMs);
  });
  for (const lift of lifts) spentLifts.delete(lift);
}
