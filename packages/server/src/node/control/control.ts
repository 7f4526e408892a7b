// Changes a running service: by a new configuration file, or by the log of changes that all nodes share.

import { isDeepStrictEqual } from "node:util";
import { messageOf } from "tidegate/validation";
import { formatProblem, type Problem } from "../../config/problem.ts";
import { SETTINGS, type SettingName } from "../../config/settings.ts";
import type { Configuration } from "../../configuration.ts";
import type { Metric } from "../../telemetry/exposition.ts";
import type { Logger } from "../../telemetry/logger.ts";
import type { MetricRegistry } from "../../telemetry/metric-registry.ts";
import { POLL_MS } from "../cluster/cluster.ts";
import { readChangeFile } from "./change-file.ts";
import type { ChangeLog } from "./change-log.ts";
import { LivePolicies, type LivePoliciesOptions } from "./live-policies.ts";
import type { PolicyRules } from "./policy-rules.ts";
import { Problems, TOPICS } from "./problems.ts";
import { findRefusals } from "./removed-settings.ts";
import { SharedLog } from "./shared-log.ts";

/** The configuration file after a change: valid, or with its problems. */
export type Reloaded = {
  readonly warnings?: readonly string[];
  /** Whether the file has just changed, so that its writer may not have finished. */
  readonly mayBeCut?: boolean;
} & ({ readonly configuration: Configuration } | { readonly problems: readonly Problem[] });

export interface Control {
  readonly policies: LivePolicies;
  readonly changes: SharedLog;
  readonly problems: Problems;
  /** Applies the policies of a file, and returns its configuration. A file that is wrong or cut off changes nothing. */
  reload(
    loaded: Reloaded,
    rulesOf: (configuration: Configuration) => PolicyRules,
  ): Configuration | undefined;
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
  const { changesFile: file } = configuration;
  const problems = new Problems(logger, timers);
  const policies = new LivePolicies({ ...options, problems }, rules);
  options.metrics.add(() => controlMetrics(policies, problems));
  let isStopped = false;
  let applied = configuration;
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
  const refuse = (messages: readonly string[]) => {
    problems.set(
      "file",
      messages.slice(0, MAX_LINES).map((one) => `the file is not applied: ${one}`),
    );
    return undefined;
  };
  return {
    policies,
    changes,
    problems,
    reload(loaded, rulesOf) {
      if (isStopped) return undefined;
      if ("problems" in loaded) return refuse(loaded.problems.map(formatProblem));
      const refusals = findRefusals(applied, loaded.configuration, loaded.mayBeCut);
      if (refusals.length > 0) return refuse(refusals);
      try {
        const names = policies.setFile(loaded.configuration, rulesOf(loaded.configuration));
        if (names.length > 0)
          logger.info({ policies: names, fileHash: policies.fileHash }, "reloaded the policies");
      } catch (error) {
        return refuse([messageOf(error)]);
      }
      if (!isDeepStrictEqual(applied, loaded.configuration))
        for (const warning of loaded.warnings ?? [])
          logger.warn({ warning }, "check the configuration");
      applied = loaded.configuration;
      problems.set("file", []);
      problems.set("restart", findRestarts(configuration, loaded.configuration));
      return applied;
    },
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

/** Returns a sentence for each changed setting that only a restart applies. */
function findRestarts(running: Configuration, wanted: Configuration): string[] {
  const [before, after] = [fixedSettings(running), fixedSettings(wanted)];
  return Object.keys({ ...before, ...after })
    .filter((name) => !isDeepStrictEqual(before[name], after[name]))
    .map(
      (name) =>
        `${SETTINGS[name as SettingName]?.path ?? name} was changed in the file; restart to apply it`,
    );
}

function fixedSettings({
  policies,
  access,
  gates,
  envoy,
  gossip,
  redisTls,
  tls,
  ...plain
}: Configuration): Record<string, unknown> {
  const { peers, ...timing } = gossip ?? {};
  return {
    ...plain,
    envoy: envoy !== undefined,
    tls: withoutTexts(tls),
    "redis.tls": redisTls,
    gossip: timing,
    peers: { ...peers, tls: withoutTexts(peers?.tls) },
  };
}

/** Renewed certificates need no restart; other paths do. */
function withoutTexts(tls: Configuration["tls"]) {
  return tls?.paths === undefined ? tls : { ...tls, cert: "", key: "", ca: "" };
}
