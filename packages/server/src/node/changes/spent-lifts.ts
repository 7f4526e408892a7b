// Removes spent lifts from the log of changes, so that they cannot lift a later block. A lift is an operator's unblock
// of a block in the configuration file; see lifts.ts in tidegate-control.
//
// The node may stop at any time, and start with a file that has the block again. So a removal waits neither for the
// other nodes, nor for Redis to return.

import { type ChangeTarget, NO_POLICIES, type SharedClock } from "tidegate-control";
import { type Logger, toIso } from "tidegate-control/base";
import type { Control } from "./control.ts";
import { toChanges } from "./edits.ts";
import { ROLLOUT_MS } from "./reload-log.ts";

interface ClusterNode {
  readonly name: string;
  readonly configuration: { readonly applications?: boolean | undefined };
  readonly onlyWatches?: boolean;
  readonly servesExamples?: boolean;
  readonly control: Control;
  readonly sharedClock: SharedClock;
  readonly logger: Logger;
}

/**
 * Never rejects.
 * @param targets those whose keys may have a spent lift. Default: all.
 */
export async function removeSpentLifts(
  node: ClusterNode,
  targets: readonly ChangeTarget[] = listLifts(node),
): Promise<void> {
  const { name, control, sharedClock, logger } = node;
  const { changes, policies } = control;
  if (mayLackFile(node)) return;

  const spent = new Set(targets.flatMap((target) => policies.findSpentLift(target)?.lift ?? []));
  if (spent.size === 0) return;

  const by = { author: name, caller: name, reason: "the unblock is out of date" };
  try {
    await changes.updateOrKeep((log) => {
      const nowMs = sharedClock.nowMs();
      // Another node may have removed a lift by now, or an operator may have replaced it.
      const stillSpent = [...spent].flatMap((lift) => policies.findSpentLift(lift) ?? []);
      const edits = stillSpent.map(({ lift: { kind, policy, key }, cause }) => {
        const graceUntil = cause === "left-file" ? toIso(nowMs + ROLLOUT_MS) : undefined;
        return { kind, policy, key, value: null, graceUntil, ...by };
      });
      return toChanges(log, edits, policies, nowMs);
    });
  } catch (error) {
    logger.error({ err: error }, "an unblock that is out of date could not be removed");
  }
}

function listLifts({ control }: ClusterNode): ChangeTarget[] {
  return control.changes.log.changes.filter(({ kind }) => kind === "lift");
}

/** A dashboard or a node with the examples need not have the service's file, so its lack of a block means nothing. */
function mayLackFile({
  onlyWatches,
  servesExamples,
  configuration,
  control,
}: ClusterNode): boolean {
  const hasOnlyApplications =
    configuration.applications && control.policies.fileHash === NO_POLICIES;
  return Boolean(onlyWatches || servesExamples || hasOnlyApplications);
}
