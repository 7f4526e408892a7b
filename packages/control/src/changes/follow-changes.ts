// Applies the log of changes to the limiter of a node: a service, or an application.

import type { Logger } from "../base/logger.ts";
import { POLL_MS } from "../cluster/cluster.ts";
import { applyGrants } from "./apply-grants.ts";
import { type Change, isKnown, replacedIds } from "./change.ts";
import { ChangeLog, drawSecret } from "./change-log.ts";
import { LivePolicies, type LivePoliciesOptions } from "./policies/live-policies.ts";
import type { PolicyRules } from "./policy-rules.ts";
import { Problems } from "./problems.ts";
import { SharedLog, type SharedLogOptions } from "./shared-log.ts";

export interface Follower {
  readonly policies: LivePolicies;
  /** The log, and its exchange with the other nodes. */
  readonly changes: SharedLog;
  readonly problems: Problems;
  stop(): Promise<void>;
}

/** Those of the policies, except for the two parts that followChanges() creates itself. */
export interface FollowerOptions extends Omit<LivePoliciesOptions, "problems" | "log"> {
  readonly logger: Logger;
  /** Tells whether the store is known to be down. Absent in an application. */
  readonly readiness?: { readonly hasOutage: () => boolean };
  /** The file in which the node saves its log, if it has one. */
  readonly file?: SharedLogOptions["file"];
  /** The log from that file. */
  readonly saved?: ChangeLog | undefined;
  /** Receives new changes once they are in force, with the policies that reflect them. */
  readonly applied: (changes: readonly Change[], policies: LivePolicies) => void;
}

/** The node has no policies at first. Set them, and then call `changes.follow()`. */
export function followChanges(options: FollowerOptions, rules: PolicyRules): Follower {
  const { entries, timers, sharedClock, file, saved: savedLog } = options;
  const problems = new Problems(options.logger, timers);
  reportUnknown(problems, savedLog?.changes ?? []);

  const log = savedLog ?? new ChangeLog(drawSecret(timers));
  log.setHashers(rules.hashers);
  entries.grants.hashKey = (policy, key) => log.hashKey(policy, key);
  const policies = new LivePolicies({ ...options, problems, log }, rules);
  applyGrants({ entries, log }, log.changes);

  let isStopped = false;
  async function applyChanges(added: readonly Change[], dropped: readonly Change[]): Promise<void> {
    if (isStopped) return;
    const affected = [
      ...added,
      ...dropped,
      ...added.flatMap((change) => replacedUnderOtherKey(log, change)),
    ];
    reportUnknown(problems, added);
    applyGrants({ entries, log }, affected);
    await policies.apply(affected);
    options.applied(added.filter(isKnown), policies);
  }
  const hasOutage = () => options.readiness?.hasOutage() === true;
  const sharedLog = new SharedLog(
    { file, timers, sharedClock, problems, changed: applyChanges, hasOutage, heap: policies.heap },
    log,
  );

  const stopExpiry = timers.every(POLL_MS, () => {
    policies.expire();
    problems.expire();
  });
  return {
    policies,
    changes: sharedLog,
    problems,
    async stop() {
      isStopped = true;
      stopExpiry();
      await Promise.all([policies.stop(), sharedLog.stop()]);
    },
  };
}

/** A change that names a key by its hash may replace one with the credential. This node may not hash that. */
function replacedUnderOtherKey(log: ChangeLog, change: Change): Change[] {
  const replaced = replacedIds(change).flatMap((id) => log.find(id) ?? []);
  return replaced.filter(({ key }) => key !== change.key);
}

/** The log keeps a change of a newer version, and passes it on. The problem lasts until the node is upgraded. */
function reportUnknown(problems: Problems, changes: readonly Change[]): void {
  const unknown = changes.findLast((change) => !isKnown(change));
  if (unknown === undefined) return;
  const cause = `its kind "${unknown.kind}" needs a newer version of Tidegate`;
  problems.set("version", [`change #${unknown.revision} has no effect on this node: ${cause}`]);
}
