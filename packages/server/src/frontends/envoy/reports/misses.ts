// Counts and reports misses: calls or descriptors that were not limited as Envoy asked. Envoy itself shows no error
// for most of them, so this is the only place where an operator can see them.

import { by } from "../../../telemetry/exposition.ts";
import { seldom } from "../../../telemetry/fault-log.ts";
import type { FrontendContext } from "../../frontend.ts";
import type { DescriptorEntry } from "../read-request.ts";
import type { IndexedDomain } from "../rule-tree.ts";
import { UnmatchedReport } from "./unmatched.ts";

export interface Misses {
  noRule(domainName: string, domain: IndexedDomain, entries: readonly DescriptorEntry[]): void;
  rejected(reason: string): void;
  failedRefund(reason: string): void;
  unknownDomain(reason: string): void;
  ignoredOverride(reason: string): void;
  undecided(reason: string): void;
}

export function createMisses(context: FrontendContext): Misses {
  const { metrics, timers, logger, node } = context;
  const unmatched = new UnmatchedReport(context);

  const counts = {
    "no-rule": 0,
    rejected: 0,
    refund: 0,
    "unknown-domain": 0,
    "ignored-override": 0,
    error: 0,
  };
  metrics.add(() => [
    {
      name: "rate_limiter_envoy_misses_total",
      help: "Calls or descriptors of Envoy that were not counted as they asked, by reason.",
      samples: by("reason", counts),
    },
  ]);

  /** For a mistake in the configuration, which the dashboard shows. */
  function showAsProblem(label: keyof typeof counts, message: string) {
    return (reason: string) => {
      counts[label] += 1;
      node.control.problems.recur("envoy", label, `${message}: ${reason}`);
    };
  }

  /** For a miss that a client can cause. The log is throttled. */
  function logAsWarning(label: keyof typeof counts, message: string) {
    const log = seldom(timers, (reason: string, leftOut) =>
      logger.warn({ reason, leftOut }, message),
    );
    return (reason: string) => {
      counts[label] += 1;
      log(reason);
    };
  }

  return {
    noRule(domainName, domain, entries) {
      counts["no-rule"] += 1;
      unmatched.add(domainName, domain, entries);
    },
    rejected: showAsProblem(
      "rejected",
      "a call from Envoy was rejected, so Envoy allows the request unless it has failure_mode_deny",
    ),
    failedRefund: logAsWarning("refund", "could not refund units for Envoy"),
    unknownDomain: showAsProblem(
      "unknown-domain",
      "Envoy sent an unknown domain; its requests are not limited",
    ),
    ignoredOverride: logAsWarning(
      "ignored-override",
      "ignored a limit override from Envoy; the configured rules apply",
    ),
    undecided: logAsWarning("error", "denied a call from Envoy that could not be decided"),
  };
}
