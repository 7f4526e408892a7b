// Runs a configuration with `envoys`: simulated Envoys decide the requests, by the shares that real quota nodes assign.

import { compileWithoutNode } from "tidegate/internal/options";
import {
  COUNTED_MS,
  memoryClaimLog,
  type QuotaLimit,
  quotaLimits,
  REPORT_MS,
} from "tidegate-envoy-quota";
import { Meter } from "../measure/meter.ts";
import type { RunSetup } from "../measure/run-setup.ts";
import type { CheckResult, ConfigurationReport } from "../reports/report.ts";
import { POLICY } from "../scenario/configurations.ts";
import { listFailovers } from "../scenario/faults.ts";
import { planFaults } from "../world/fault-plan.ts";
import { createSeededRandom, createWeighted } from "../world/seeded-random.ts";
import { SimulatedNetwork } from "../world/simulated-network.ts";
import { SimulatedStore } from "../world/simulated-store.ts";
import { createRequests } from "../world/traffic.ts";
import { VirtualTime } from "../world/virtual-time.ts";
import { QuotaProcess } from "./quota-process.ts";
import { type EnvoyConnection, SimulatedEnvoy } from "./simulated-envoy.ts";

/** Time in which the other nodes receive the claim for a first share, which needs no room. */
const FIRST_SHARE_US = 500_000;

export class EnvoyRun {
  readonly #setup: RunSetup;
  readonly #time: VirtualTime;
  readonly #store: SimulatedStore;
  readonly #limit: QuotaLimit;
  readonly #nodes: readonly QuotaProcess[];
  readonly #envoys: readonly SimulatedEnvoy[];
  /** For each Envoy, the time of the first assignment of each key on its stream. */
  readonly #firstUs: Map<string, number>[] = [];
  #messages = 0;
  /** The largest sum of the rates of one key at a moment when one of them grew, per second. */
  #mostAssigned = 0;

  constructor(setup: RunSetup) {
    const { scenario, configuration, startUs } = setup;
    const { seed, regions, faults } = scenario;
    const time = new VirtualTime(startUs - 1e6);
    const network = new SimulatedNetwork({ ...scenario.network, time, seed, regions });
    const failovers = listFailovers(faults, startUs);
    const store = new SimulatedStore({ time, network, seed, isNear: false, failovers });
    const limit = quotaLimits(compileWithoutNode(POLICY, configuration.options))("", 0);
    this.#setup = setup;
    this.#time = time;
    this.#store = store;
    this.#limit = limit;
    const createLog = () => memoryClaimLog(() => time.nowUs / 1_000);
    let current = createLog();
    const log = (text: string, after: number) => {
      // A replaced server has an empty log.
      if (!store.hasScripts) current = createLog();
      store.hasScripts = true;
      store.keyUpdates += text === "" ? 0 : 1;
      return current(text, after);
    };
    const sent = () => {
      this.#messages += 1;
    };
    this.#nodes = regions.map((_, index) => new QuotaProcess({ index, limit, store, log, sent }));
    const { weights, stopsUs } = configuration.envoys!;
    this.#envoys = weights.map((_, index) => new SimulatedEnvoy(time, () => this.#connect(index)));
    if (stopsUs !== undefined) time.at(startUs + stopsUs, () => this.#envoys[0]!.stop());
    planFaults(faults, { time, network, stores: [store], nodes: this.#nodes }, startUs);
  }

  async report(): Promise<ConfigurationReport> {
    const { scenario, configuration, startUs } = this.#setup;
    const { seed, durationUs, nodes } = scenario;
    const { envoys, traffic } = configuration;
    const time = this.#time;
    const meter = new Meter(this.#setup, time);
    const draw = createWeighted(envoys!.weights, createSeededRandom(seed, 6));
    for (const request of createRequests(traffic, nodes, seed)) {
      const nowUs = startUs + request.atUs;
      if (time.nextUs <= nowUs) await time.runUntil(nowUs);
      else time.nowUs = nowUs;
      let envoy = this.#envoys[draw()]!;
      while (envoy.isStopped) envoy = this.#envoys[draw()]!;
      meter.arrived(request);
      const allowed = envoy.allows(request.key);
      meter.answered(request, {
        allowed: allowed ?? true,
        source: allowed === undefined ? "fail-open" : "credit",
      });
    }
    await time.runUntil(startUs + durationUs);
    return {
      ...meter.measured(),
      storeCalls: this.#store.calls,
      keyUpdates: this.#store.keyUpdates,
      messagesPerEnvoySecond: this.#messages / this.#envoys.length / (durationUs / 1e6),
      verdicts: [this.#verdict()],
    };
  }

  /** Connects an Envoy to a node that passes its health check. */
  #connect(index: number): EnvoyConnection | undefined {
    const healthy = this.#nodes.filter(({ isHealthy }) => isHealthy);
    const envoy = this.#envoys[index]!;
    const firstUs = new Map<string, number>();
    this.#firstUs[index] = firstUs;
    return healthy[index % healthy.length]?.connect((assignments) => {
      for (const [key, assignment] of assignments) {
        const before = envoy.rateOf(key);
        envoy.assign(key, assignment);
        if (before === 0 || !firstUs.has(key)) firstUs.set(key, this.#time.nowUs);
        else if (envoy.rateOf(key) > before) this.#grown(key);
      }
    });
  }

  #grown(key: string): void {
    const { nowUs } = this.#time;
    const atUs = nowUs - this.#setup.startUs;
    const isCutOff = this.#setup.scenario.faults.some(({ fault, ...span }) => {
      const isOfLog =
        fault.startsWith("store-") || ["partition", "network", "pause"].includes(fault);
      return (
        isOfLog && span.atUs <= atUs && atUs <= span.untilUs + 1_000 * (COUNTED_MS + REPORT_MS)
      );
    });
    if (isCutOff || this.#nodes.some(({ node }) => node?.failure)) return;
    const sum = this.#envoys.reduce((total, envoy, index) => {
      const isKnown = nowUs - (this.#firstUs[index]?.get(key) ?? 0) > FIRST_SHARE_US;
      return total + (isKnown ? envoy.rateOf(key) : 0);
    }, 0);
    this.#mostAssigned = Math.max(this.#mostAssigned, sum);
  }

  #verdict(): CheckResult {
    const max = this.#mostAssigned / this.#limit.perSecond || 0;
    const detail = `when a share grew, all shares of its key were at most ${max.toFixed(3)} × the limit`;
    return { check: "bound", held: max <= 1 + 1e-9, detail };
  }
}
