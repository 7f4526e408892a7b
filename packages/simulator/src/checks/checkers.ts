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
import { BoundCheck, type Totals } from "./bound-check.ts";
import { ConvergenceCheck } from "./convergence-check.ts";
import { type Crash, checkCounts, hasLastingCounts, watchCrashes } from "./counts-check.ts";
import { DenialsCheck } from "./denials-check.ts";
import { FairnessCheck } from "./fairness-check.ts";

/** Estimates of the time until gossip drops an idle key, and of the number of keys that it checks per round. */
const EVICTION_US = 120_000_000;
const KEYS_EVICTED_PER_ROUND = 50;
const SPARE_ROUNDS = 10;
/** Gossip rounds, summed over all nodes, that are always quick enough to simulate. */
const AFFORDABLE_ROUNDS = 2_500;
/** Waiting for the eviction may also take this many times the rounds of the traffic. */
const AFFORDABLE_FACTOR = 5;

export class Checkers {
  readonly #setup: RunSetup;
  readonly #time: VirtualTime;
  readonly #bound: BoundCheck;
  readonly #denials: DenialsCheck;
  readonly #fairness: FairnessCheck;
  readonly #convergence: ConvergenceCheck;
  #crashes: readonly Crash[] = [];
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
    this.#crashes = watchCrashes(this.#setup, this.#time, nodes);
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

  /**
   * Time without traffic after which gossip must have dropped all keys: the longest window or refill, and the eviction.
   * It is 0 without gossip, or if it would take too long to simulate.
   */
  get idleUs(): number {
    const { scenario, configuration } = this.#setup;
    if (configuration.gossip === undefined) return 0;

    const intervalUs = 1_000 * configuration.gossip.intervalMs;
    const windowUs = Math.max(...configuration.limits.map((limit) => limit.windowUs));
    const keys = sum(scenario.traffic.map(({ keys, replay }) => (replay ?? keys).names.length));
    const idleUs =
      windowUs + EVICTION_US + (SPARE_ROUNDS + keys / KEYS_EVICTED_PER_ROUND) * intervalUs;

    const roundsIn = (spanUs: number) => (scenario.nodes * spanUs) / intervalUs;
    // A replay skips most of its duration.
    const trafficRounds = scenario.isReplay ? 0 : roundsIn(scenario.durationUs);
    const maxRounds = Math.max(AFFORDABLE_ROUNDS, AFFORDABLE_FACTOR * trafficRounds);
    return roundsIn(idleUs) > maxRounds ? 0 : idleUs;
  }

  /** Call it `idleUs` after the end of the traffic. Checks that do not apply to the run have no verdict. */
  verdicts(nodes: readonly SimulatedNode[], totals: Totals): CheckResult[] {
    const up = nodes.filter((node) => this.#isUp(node));
    const verdicts = [
      this.#bound.verdict(totals),
      this.#denials.verdict(),
      this.#convergence.verdict(),
      checkCounts(this.#setup, this.#bound.allowed, nodes, {
        crashes: this.#crashes,
        operatedKeys: this.#operatedKeys,
      }),
      this.#fairness.verdict(),
      this.#checkMemory(up),
      this.#checkAnswers(up),
    ];
    return verdicts.filter((verdict) => verdict !== undefined);
  }

  /** Checks that idle nodes store no keys. */
  #checkMemory(up: readonly SimulatedNode[]): CheckResult | undefined {
    if (this.idleUs === 0) return undefined;

    // A store keeps the key of a reservation for its whole ttl.
    const counted = this.#setup.scenario.backend ? "recentKeys" : "keys";
    const keys = sum(up.map((node) => node.gossip()?.[counted] ?? 0));
    const after = `${Math.round(this.idleUs / 1_000_000)} s after the last request`;
    return {
      check: "memory",
      held: keys === 0,
      detail: `nodes store ${formatCount(keys, "key")}, ${after}`,
    };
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
