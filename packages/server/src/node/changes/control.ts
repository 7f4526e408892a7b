// Changes a running service: by a new configuration file, or by the log of changes that all nodes share.

import type { Limiter } from "tidegate";
import { contextOf } from "tidegate/internal/service";
import {
  type Change,
  type Follower,
  type FollowerOptions,
  followChanges,
  isAction,
  type LivePolicies,
  POLL_MS,
  type PolicyRules,
  type Problems,
  runAction,
  TOPICS,
} from "tidegate-control";
import { withoutOverlap } from "tidegate-control/base";
import type { Metric } from "../../telemetry/exposition.ts";
import type { MetricRegistry } from "../../telemetry/metric-registry.ts";
import type { Database } from "../database/database.ts";
import { RecentBatches } from "./recent-batches.ts";
import { SavedChanges } from "./saved-changes.ts";

export interface Control extends Follower {
  readonly batches: RecentBatches;
}

type ControlOptions = Omit<FollowerOptions, "applied" | "entries"> & {
  readonly limiter: Limiter;
  readonly database: Database | undefined;
  readonly metrics: MetricRegistry;
};

/** More lines at once would hide the rest of the log. */
const MAX_LINES = 20;

/** @throws TidegateError INVALID_OPTION if the saved changes cannot be read. */
export async function openControl(options: ControlOptions, rules: PolicyRules): Promise<Control> {
  const { configuration, database, timers, sharedClock, logger } = options;
  const file = database && new SavedChanges(database);
  const batches = new RecentBatches();
  const applied = (added: readonly Change[]) => {
    batches.arrived(added);
    report(options, policies, added);
  };
  const saved = await file?.read();
  const { entries } = contextOf(options.limiter);
  const follower = followChanges({ ...options, entries, file, saved, applied }, rules);
  const { policies, changes, problems } = follower;
  await policies.setFile(configuration, rules).catch(async (error) => {
    await follower.stop();
    throw error;
  });
  options.metrics.add(() => controlMetrics(policies, problems));
  if (saved)
    logger.info(
      { file: database!.path, revision: policies.revision },
      "applied the saved limit changes",
    );
  const repeatBatches = withoutOverlap(() =>
    batches.repeat(changes, policies, sharedClock.nowMs()),
  );
  const stopBatches = timers.every(POLL_MS, repeatBatches);
  return {
    ...follower,
    batches,
    stop() {
      stopBatches();
      return follower.stop();
    },
  };
}

function* controlMetrics(
  { revision, byName }: LivePolicies,
  problems: Problems,
): Generator<Metric> {
  yield {
    name: "rate_limiter_config_revision",
    help: "Revision of the last change made at run time that this node has applied.",
    samples: revision,
  };
  yield {
    name: "rate_limiter_overrides",
    help: "Keys and patterns that have a plan, other limits or a block, in all policies.",
    samples: [...byName.values()].reduce((sum, { overrides }) => sum + overrides.size, 0),
  };
  yield {
    name: "rate_limiter_config_problems",
    help: "Current problems with the configuration of this node, such as a wrong file. The log describes them.",
    samples: TOPICS.map((topic) => ({ labels: { topic }, value: problems.of(topic).length })),
  };
}

/** Logs new changes, and carries out their resets and unblocks. */
function report(
  { logger, limiter }: ControlOptions,
  policies: LivePolicies,
  added: readonly Change[],
): void {
  for (const change of added) {
    // Shared counts are reset once, by the node that received the request.
    if (isAction(change.kind) && policies.byName.get(change.policy)?.coordination === "local")
      runAction(limiter, change).catch(() => undefined);
  }
  // Without the key, which may be secret or personal.
  for (const change of added.slice(-MAX_LINES)) {
    const { id, revision, kind, policy, summary, author, caller, reason } = change;
    logger.info(
      { id, revision, kind, policy, summary, author, caller, reason },
      "applied a change",
    );
  }
}
