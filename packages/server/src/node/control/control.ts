// Changes a running service: by a new configuration file, or by the log of changes that all nodes share.

import { withoutOverlap } from "../../base/without-overlap.ts";
import type { Metric } from "../../telemetry/exposition.ts";
import type { Logger } from "../../telemetry/logger.ts";
import type { MetricRegistry } from "../../telemetry/metric-registry.ts";
import { POLL_MS } from "../cluster/cluster.ts";
import { ChangeFile } from "./change-file.ts";
import { type Change, isKnown } from "./change-log.ts";
import { LivePolicies, type LivePoliciesOptions } from "./live-policies.ts";
import type { PolicyRules } from "./policy-rules.ts";
import { Problems, TOPICS } from "./problems.ts";
import { RecentBatches } from "./recent-batches.ts";
import { SharedLog } from "./shared-log.ts";

export interface Control {
  readonly policies: LivePolicies;
  readonly changes: SharedLog;
  readonly batches: RecentBatches;
  readonly problems: Problems;
  stop(): Promise<void>;
}

type ControlOptions = Omit<LivePoliciesOptions, "problems" | "log"> & {
  readonly logger: Logger;
  readonly metrics: MetricRegistry;
  readonly readiness: { readonly hasOutage: () => boolean };
};

/** More lines at once would hide the rest of the log. */
const MAX_LINES = 20;

/** @throws TidegateError INVALID_OPTION if the file of changes cannot be read. */
export async function openControl(options: ControlOptions, rules: PolicyRules): Promise<Control> {
  const { configuration, timers, sharedClock, logger } = options;
  const path = configuration.changes?.file;
  const rewritten = () =>
    logger.warn(
      { file: path },
      "the file of changes was deleted, or changed by another process; the changes are saved again",
    );
  const file = path === undefined ? undefined : new ChangeFile(path, rewritten);
  const problems = new Problems(logger, timers);
  const batches = new RecentBatches();
  let isStopped = false;
  const changed = async (added: readonly Change[], dropped: readonly Change[]) => {
    if (isStopped) return;
    batches.arrived(added);
    reportUnknown(problems, added);
    await policies.apply([...added, ...dropped]);
    report(options, policies, added.filter(isKnown));
  };
  const saved = await file?.read();
  reportUnknown(problems, saved?.changes ?? []);
  const { hasOutage } = options.readiness;
  const changes = new SharedLog({ file, timers, sharedClock, problems, changed, hasOutage }, saved);
  const policies = new LivePolicies({ ...options, problems, log: changes.log }, rules);
  await policies.setFile(configuration, rules);
  options.metrics.add(() => controlMetrics(policies, problems));
  if (saved)
    logger.info({ file: path, revision: policies.revision }, "applied the saved changes of limits");
  const repeatBatches = withoutOverlap(() =>
    batches.repeat(changes, policies, sharedClock.nowMs()),
  );
  const stopExpiry = timers.every(POLL_MS, () => {
    repeatBatches();
    policies.expire();
    problems.expire();
  });
  return {
    policies,
    changes,
    batches,
    problems,
    stop() {
      isStopped = true;
      stopExpiry();
      return Promise.all([policies.stop(), changes.stop()]).then(() => undefined);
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

/** The log keeps a change of a newer version, and passes it on. The problem lasts until the node is upgraded. */
function reportUnknown(problems: Problems, changes: readonly Change[]): void {
  const unknown = changes.findLast((change) => !isKnown(change));
  if (unknown === undefined) return;
  const cause = `its kind "${unknown.kind}" needs a newer version of Tidegate`;
  problems.set("version", [`change #${unknown.revision} has no effect on this node: ${cause}`]);
}

/** Logs new changes, and carries out their resets. */
function report(
  { logger, limiter }: ControlOptions,
  policies: LivePolicies,
  added: readonly Change[],
): void {
  for (const { kind, policy, key } of added) {
    const options = policies.byName.get(policy)?.definition;
    // Shared counts are reset once, by the node that received the request.
    if (kind !== "reset" || options === undefined || policies.coordinationOf(options) !== "local")
      continue;
    limiter.reset({ policy, key: key! }).catch(() => undefined);
  }
  // Without the key, which may be secret or personal.
  for (const { id, revision, kind, policy, summary, author, caller, reason } of added.slice(
    -MAX_LINES,
  )) {
    logger.info(
      { id, revision, kind, policy, summary, author, caller, reason },
      "applied a change",
    );
  }
}
