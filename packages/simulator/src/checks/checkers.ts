// Runs the checks of a simulation. They compare its results with the guarantees of the coordination. The report has
// their verdicts.

import type { Meter } from "../measure/meter.ts";
import type { RunSetup } from "../measure/run-setup.ts";
import { formatCount } from "../reports/format-counts.ts";
import type { CheckResult } from "../reports/report.ts";
import { planOperator } from "../world/operator.ts";
import type { DecidedRequest, SimulatedNode } from "../world/simulated-node.ts";
import type { SimulatedRequest } from "../world/traffic.ts";
import type { VirtualTime } from "../world/virtual-time.ts";
import { BoundCheck, type Totals } from "./bound-check.ts";
import { ConvergenceCheck } from "./convergence-check.ts";
import { type Crash, checkCounts, hasLastingCounts, watchCrashes } from "./counts-check.ts";
import { DenialsCheck } from "./denials-check.ts";
import { FairnessCheck } from "./fairness-check.ts";

/** Estimates of the time until gossip drops an idle key, and of the number of keys that it checks per round. */
const FORGETTING_US = 120_000_000;
const FORGOTTEN_IN_ROUND = 50;
/** Gossip rounds, summed over all nodes, that are always quick enough to simulate. */
const MAX_ROUNDS = 2_500;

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

  /** Call it after the faults are planned. */
  watch(nodes: readonly SimulatedNode[]): void {
    if (!this.#setup.scenario.churnUs) return;
    this.#crashes = watchCrashes(this.#setup, this.#time, nodes);
    if (hasLastingCounts(this.#setup))
      this.#operatedKeys = planOperator(this.#setup, this.#time, nodes);
  }

  answered(answer: DecidedRequest): void {
    const { allowed, retryAfterMs } = answer.decision;
    if (!allowed && retryAfterMs === 0) this.#denialsWithoutWait += 1;
    this.#bound.answered(answer);
    this.#denials.answered(answer, this.#time.nowUs);
    this.#fairness.answered(answer);
  }

  lost(request: SimulatedRequest): void {
    this.#denials.lost(request, this.#time.nowUs);
  }

  /** Time without traffic that must pass before `verdicts`, so that gossip can drop its keys. */
  get idleUs(): number {
    return this.#setup.configuration.gossip ? this.#forgettingUs() : 0;
  }

  /**
   * Returns the verdicts. Call it `idleUs` after the end of the traffic.
   */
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
      this.#memory(up),
      this.#answers(up),
    ];
    return verdicts.filter((verdict) => verdict !== undefined);
  }

  /** Checks that idle nodes store no keys. */
  #memory(up: readonly SimulatedNode[]): CheckResult | undefined {
    if (this.idleUs === 0) return undefined;
    // A store keeps the key of a reservation for its whole ttl.
    const counted = this.#setup.scenario.backend ? "recentKeys" : "keys";
    const keys = up.reduce((sum, node) => sum + (node.gossip()?.[counted] ?? 0), 0);
    const after = `${Math.round(this.idleUs / 1_000_000)} s after the last request`;
    return {
      check: "memory",
      held: keys === 0,
      detail: `nodes store ${formatCount(keys, "key")}, ${after}`,
    };
  }

  /**
   * Returns the time until gossip has dropped all keys: the longest window or refill, two minutes, and some rounds.
   * Returns 0 if this would take too long to simulate.
   */
  #forgettingUs(): number {
    const { scenario, configuration } = this.#setup;
    const intervalUs = 1_000 * configuration.gossip!.intervalMs;
    const fillUs = Math.max(...configuration.limits.map(({ windowUs }) => windowUs));
    const keys = scenario.traffic.reduce((sum, { keys: { names }, replay }) => {
      return sum + (replay?.names ?? names).length;
    }, 0);
    const idleUs = fillUs + FORGETTING_US + (10 + keys / FORGOTTEN_IN_ROUND) * intervalUs;
    const roundsIn = (spanUs: number) => (scenario.nodes * spanUs) / intervalUs;
    // A replay skips most of its duration.
    const max = Math.max(MAX_ROUNDS, scenario.isReplay ? 0 : 5 * roundsIn(scenario.durationUs));
    return roundsIn(idleUs) > max ? 0 : idleUs;
  }

  /** Checks that every request was answered, every denial has a retry time, and every closed limiter has ended. */
  #answers(up: readonly SimulatedNode[]): CheckResult {
    const pending = up.reduce((sum, node) => sum + node.pending, 0);
    const closing = up.reduce((sum, node) => sum + node.closing, 0);
    const denials = this.#denialsWithoutWait;
    const detail = [
      `${formatCount(pending, "request")} without an answer at the end`,
      ...(denials === 0 ? [] : [`${formatCount(denials, "denial")} without a time to retry`]),
      ...(closing === 0 ? [] : [`${formatCount(closing, "limiter")} still closing`]),
    ];
    return { check: "answers", held: pending + denials + closing === 0, detail: detail.join(", ") };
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
