// The metrics and the problems of the quota service. Envoy reports no error if it gets no limit, so this side does.

import { messageOf } from "tidegate/internal/platform";
import { OTHER_POLICIES } from "tidegate-control";
import type { QuotaNode } from "tidegate-envoy-quota";
import { by, type Metric } from "../../../telemetry/exposition.ts";
import type { FrontendContext } from "../../frontend.ts";

type ProblemKind = "rejected" | "invalid" | "unmatched" | "full" | "log";

export class QuotaTelemetry {
  readonly messages = { received: 0, sent: 0 };
  readonly stop: () => void;
  readonly #context: FrontendContext;
  /** The policies that have a rule. */
  policies: ReadonlySet<string> = new Set();
  #overflows = 0;

  constructor(context: FrontendContext, node: () => QuotaNode | undefined) {
    this.#context = context;
    this.stop = context.timers.every(1_000, () => this.#showProblems(node()));
    context.metrics.add(() => this.#metrics(node()));
  }

  problem(kind: ProblemKind, text: string): void {
    this.#context.node.control.problems.recur("quota", kind, text);
  }

  #showProblems(node: QuotaNode | undefined): void {
    const { failure, overflows = 0 } = node ?? {};
    if (failure)
      this.problem(
        "log",
        `cannot rebalance Envoy's quota shares between nodes: ${messageOf(failure.cause)}`,
      );
    if (overflows > this.#overflows)
      this.problem("full", "the memory for quota buckets is full; new ones get equal shares");
    this.#overflows = overflows;
  }

  *#metrics(node: QuotaNode | undefined): Generator<Metric> {
    if (this.policies.size === 0) return;
    const series = [...this.#context.node.telemetry.series()].filter(
      ([policy]) => policy === OTHER_POLICIES || this.policies.has(policy),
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
      samples: by("direction", this.messages),
    };
    yield {
      name: "rate_limiter_quota_buckets",
      help: "Buckets of Envoys that hold a share from this node.",
      samples: node?.buckets ?? 0,
    };
  }
}
