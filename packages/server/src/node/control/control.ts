// Changes a running service: by a new configuration file, or by the log of changes that all nodes share.

import type { Metric } from "../../telemetry/exposition.ts";
import type { Logger } from "../../telemetry/logger.ts";
import type { MetricRegistry } from "../../telemetry/metric-registry.ts";
import { POLL_MS } from "../cluster/cluster.ts";
import { readChangeFile } from "./change-file.ts";
import type { ChangeLog } from "./change-log.ts";
import { LivePolicies, type LivePoliciesOptions } from "./live-policies.ts";
import type { PolicyRules } from "./policy-rules.ts";
import { Problems, TOPICS } from "./problems.ts";
import { SharedLog } from "./shared-log.ts";

export interface Control {
  readonly policies: LivePolicies;
  readonly changes: SharedLog;
  readonly problems: Problems;
  stop(): Promise<void>;
}

type ControlOptions = Omit<LivePoliciesOptions, "problems"> & {
  readonly logger: Logger;
  readonly metrics: MetricRegistry;
};

/** More lines at once would hide the rest of the log. */
const MAX_LINES = 20;

/** @throws TidegateError INVALID_OPTION if the file of changes cannot be read. */
export async function openControl(options: ControlOptions, rules: PolicyRules): Promise<Control> {
  const { configuration, timers, logger } = options;
  const file = configuration.changes?.file;
  const problems = new Problems(logger, timers);
  const policies = new LivePolicies({ ...options, problems }, rules);
  options.metrics.add(() => controlMetrics(policies, problems));
  let isStopped = false;
  const changed = (log: ChangeLog, before: ChangeLog) => {
    if (!isStopped) applyLog(options, policies, log, before);
  };
  const saved = file === undefined ? undefined : await readChangeFile(file);
  const changes = new SharedLog({ file, timers, problems, changed }, saved);
  policies.setLog(changes.log);
  if (saved)
    logger.info({ file, revision: policies.revision }, "applied the saved changes of limits");
  const stopExpiry = timers.every(POLL_MS, () => {
    policies.expire();
    problems.expire();
  });
  return {
    policies,
    changes,
    problems,
    stop() {
      isStopped = true;
      stopExpiry();
      return changes.stop();
    },
  };
}

function* controlMetrics({ revision }: LivePolicies, problems: Problems): Generator<Metric> {
  yield {
    name: "rate_limiter_config_revision",
    help: "Revision of the last change made at run time that this node has applied.",
    type: "gauge",
    samples: revision,
  };
  yield {
    name: "rate_limiter_config_problems",
    help: "Current problems with the configuration of this node, such as a wrong file. The log describes them.",
    type: "gauge",
    samples: TOPICS.map((topic) => ({ labels: { topic }, value: problems.of(topic).length })),
  };
}

function applyLog(
  { logger, limiter }: ControlOptions,
  policies: LivePolicies,
  log: ChangeLog,
  before: ChangeLog,
): void {
  policies.setLog(log);
  const known = new Set(before.changes.map(({ id }) => id));
  const added = log.changes.filter(({ id }) => !known.has(id));
  for (const { kind, policy, key } of added) {
    const options = policies.byName.get(policy)?.options;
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
