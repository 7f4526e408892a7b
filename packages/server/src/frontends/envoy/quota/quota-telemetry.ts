// The metrics and the problems of the quota service. Envoy reports no error if it gets no limit, so this side does.

import { messageOf } from "tidegate/internal/platform";
import { OTHER_POLICIES } from "tidegate-control";
import type { QuotaNode } from "tidegate-envoy-quota";
import { by, type Metric } from "../../../telemetry/exposition.ts";
import type { FrontendContext } from "../../frontend.ts";

type ProblemKind = "rejected" | "invalid" | "unmatched" | "full" | "log";

const POLL_MS = 1_000;

export class QuotaTelemetry {
  readonly #context: FrontendContext;
  readonly #stopPolling: () => void;
  readonly #messages = { received: 0, sent: 0 };
  #policies: ReadonlySet<string> = new Set();
  #overflowsAtLastPoll = 0;

  /** @param currentNode returns undefined until the first Envoy has connected. */
  constructor(context: FrontendContext, currentNode: () => QuotaNode | undefined) {
    this.#context = context;
    this.#stopPolling = context.timers.every(POLL_MS, () => this.#pollProblems(currentNode()));
    context.metrics.add(() => this.#listMetrics(currentNode()));
  }

  /** Sets the policies that have a quota rule. Without any, there are no metrics. */
  setPolicies(names: readonly string[]): void {
    this.#policies = new Set(names);
  }

  countMessage(direction: "received" | "sent"): void {
    this.#messages[direction] += 1;
  }

  /** Shows a problem on the dashboard, for as long as it recurs. */
  problem(kind: ProblemKind, text: string): void {
    this.#context.node.control.problems.recur("quota", kind, text);
  }

  stop(): void {
    this.#stopPolling();
  }

  #pollProblems(node: QuotaNode | undefined): void {
    if (node === undefined) return;

    if (node.failure) {
      const reason = messageOf(node.failure.cause);
      this.problem("log", `cannot rebalance Envoy's quota shares between nodes: ${reason}`);
    }
    if (node.overflows > this.#overflowsAtLastPoll) {
      this.problem("full", "the memory for quota buckets is full; new ones get equal shares");
    }
    this.#overflowsAtLastPoll = node.overflows;
  }

  *#listMetrics(node: QuotaNode | undefined): Generator<Metric> {
    if (this.#policies.size === 0) return;

    const series = [...this.#context.node.telemetry.series()].filter(
      ([policy]) => policy === OTHER_POLICIES || this.#policies.has(policy),
    );
    yield {
      name: "rate_limiter_quota_requests_total",
      help: "Requests that Envoys have decided by their shares, and reported.",
      samples: series.flatMap(([policy, { quota }]) =>
        by("allowed", { true: quota.allowed, false: quota.denied }, { policy }),
      ),
    };
    yield {
      name: "rate_limiter_quota_messages_total",
      help: "Messages of the quota service: reports received, and assignments sent.",
      samples: by("direction", this.#messages),
    };
    yield {
      name: "rate_limiter_quota_buckets",
      help: "Buckets of Envoys that hold a share from this node.",
      samples: node?.buckets ?? 0,
    };
  }
}
