// Runs the checks of a simulation, which compare its results with the guarantees of the coordination. A run calls
// `watch` before the traffic, `answered` or `lost` for each request, and `verdicts` at the end.

import type { Meter } from "../measure/meter.ts";
import type { RunSetup } from "../measure/run-setup.ts";
import { formatCount } from "../reports/format-counts.ts";
import type { CheckResult } from "../reports/report.ts";
import { planOperator } from "../world/operator.ts";
import type { DecidedRequest, SimulatedNode } from "../world/simulated-node.ts";
import { sum } from "../world/sums.ts";
import type { SimulatedRequest } from "../world/traffic.ts";
import type { VirtualTime } from "../world/virtual-time.ts";
import { BoundCheck } from "./bound-check.ts";
import { ConvergenceCheck } from "./convergence-check.ts";
import type { Totals } from "./coordination-bounds.ts";
import { type Crash, checkCounts, hasLastingCounts, watchCrashes } from "./counts-check.ts";
import { DenialsCheck } from "./denials-check.ts";
import { FairnessCheck } from "./fairness-check.ts";
import { checkMemory, findEvictionWaitUs } from "./memory-check.ts";

export class Checkers {
  readonly #setup: RunSetup;
  readonly #time: VirtualTime;
  readonly #bound: BoundCheck;
  readonly #denials: DenialsCheck;
  readonly #fairness: FairnessCheck;
  readonly #convergence: ConvergenceCheck;
  readonly #crashes: Crash[] = [];
  #operatedKeys: readonly string[] = [];
  #denialsWithoutWait = 0;

  constructor(setup: RunSetup, time: VirtualTime, meter: Pick<Meter, "units" | "isWithin">) {
    this.#setup = setup;
    this.#time = time;
    this.#convergence = new ConvergenceCheck(setup, time, () => meter.units());
    this.#bound = new BoundCheck(setup);
    this.#denials = new DenialsCheck(setup, (key) => meter.isWithin(key));
    this.#fairness = new FairnessCheck(setup);
  }

  /** Plans the checks of `churn`. Call it after planning the faults, so that each crash is recorded after it. */
  watch(nodes: readonly SimulatedNode[]): void {
    if (!this.#setup.scenario.churnUs) return;
    watchCrashes(this.#setup, this.#time, nodes, (crash) => this.#crashes.push(crash));
    if (hasLastingCounts(this.#setup)) {
      this.#operatedKeys = planOperator(this.#setup, this.#time, nodes);
    }
  }

  answered(decided: DecidedRequest): void {
    const { allowed, retryAfterMs } = decided.decision;
    if (!allowed && retryAfterMs === 0) this.#denialsWithoutWait += 1;
    this.#bound.answered(decided);
    this.#denials.answered(decided, this.#time.nowUs);
    this.#fairness.answered(decided);
  }

  lost(request: SimulatedRequest): void {
    this.#denials.lost(request, this.#time.nowUs);
  }

  /** The time without traffic that the checks need before their verdicts. */
  get idleUs(): number {
    return findEvictionWaitUs(this.#setup) ?? 0;
  }

  /** Call it `idleUs` after the end of the traffic. Checks that do not apply to the run have no verdict. */
  verdicts(nodes: readonly SimulatedNode[], totals: Totals): CheckResult[] {
    const up = nodes.filter((node) => this.#isUp(node));
    const verdicts = [
      this.#bound.verdict(totals),
      this.#denials.verdict(),
      this.#convergence.verdict(),
      checkCounts(this.#setup, this.#bound.listAllowed(), nodes, {
        crashes: this.#crashes,
        operatedKeys: this.#operatedKeys,
      }),
      this.#fairness.verdict(),
      checkMemory(this.#setup, up),
      this.#checkAnswers(up),
    ];
    return verdicts.filter((verdict) => verdict !== undefined);
  }

  /** Checks that every request was answered, every denial has a retry time, and every closed limiter has ended. */
  #checkAnswers(up: readonly SimulatedNode[]): CheckResult {
    const pending = sum(up.map((node) => node.pending));
    const closing = sum(up.map((node) => node.closing));
    const denials = this.#denialsWithoutWait;

    const findings = [`${formatCount(pending, "request")} without an answer at the end`];
    if (denials > 0) findings.push(`${formatCount(denials, "denial")} without a time to retry`);
    if (closing > 0) findings.push(`${formatCount(closing, "limiter")} still closing`);
    return {
      check: "answers",
      held: pending + denials + closing === 0,
      detail: findings.join(", "),
    };
  }

  /** Whether a node is neither down nor paused at the end of the traffic. */
  #isUp({ index }: SimulatedNode): boolean {
    const { faults, durationUs } = this.#setup.scenario;
    const lasting = faults.filter(
      ({ nodes, untilUs }) => nodes.includes(index) && untilUs > durationUs,
    );
    return !lasting.some(({ fault }) => fault === "crash" || fault === "pause");
  }
}
