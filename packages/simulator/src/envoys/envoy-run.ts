// Runs a configuration with `envoys`. Simulated Envoys decide the requests, each by the share of the limit that a real
// quota node has assigned to it. The check is that a share never grows unless all shares together fit into the limit.

import { compileWithoutNode } from "tidegate/internal/options";
import {
  type ClaimLog,
  COUNTED_MS,
  memoryClaimLog,
  type QuotaLimit,
  quotaLimits,
  REPORT_MS,
} from "tidegate-envoy-quota";
import { Meter } from "../measure/meter.ts";
import type { RunSetup } from "../measure/run-setup.ts";
import type { CheckResult, ConfigurationReport } from "../reports/report.ts";
import { type CheckedEnvoys, POLICY } from "../scenario/configurations.ts";
import { listFailovers } from "../scenario/faults.ts";
import { planFaults } from "../world/fault-plan.ts";
import { createSeededRandom, createWeighted, STREAMS } from "../world/seeded-random.ts";
import { SimulatedNetwork } from "../world/simulated-network.ts";
import { SimulatedStore } from "../world/simulated-store.ts";
import { sum } from "../world/sums.ts";
import { createRequests } from "../world/traffic.ts";
import { VirtualTime } from "../world/virtual-time.ts";
import { QuotaProcess } from "./quota-process.ts";
import { type EnvoyConnection, SimulatedEnvoy } from "./simulated-envoy.ts";

/** The quota nodes start this long before the traffic. */
const HEAD_START_US = 1_000_000;
/** An Envoy gets its first share of a key even if there is no room. The other nodes receive that claim in this time. */
const FIRST_SHARE_US = 500_000;
/** After a fault, the nodes need this long to agree on the shares again. */
const RECOVERY_US = 1_000 * (COUNTED_MS + REPORT_MS);
const ROUNDING = 1e-9;

export class EnvoyRun {
  readonly #setup: RunSetup;
  readonly #time: VirtualTime;
  readonly #store: SimulatedStore;
  readonly #limit: QuotaLimit;
  readonly #nodes: readonly QuotaProcess[];
  readonly #envoys: readonly SimulatedEnvoy[];
  readonly #drawEnvoyIndex: () => number;
  /** For each Envoy, the time of the first assignment of each key on its current stream. */
  readonly #firstAssignedUs: Map<string, number>[] = [];
  #messages = 0;
  /** The largest sum of the shares of one key at a moment when one of them grew, in requests per second. */
  #maxAssigned = 0;

  constructor(setup: RunSetup, { weights, stopsUs }: CheckedEnvoys) {
    const { scenario, configuration, startUs } = setup;
    const { seed, regions, faults } = scenario;
    const time = new VirtualTime(startUs - HEAD_START_US);
    const network = new SimulatedNetwork({ ...scenario.network, time, seed, regions });
    const failovers = listFailovers(faults, startUs);
    const store = new SimulatedStore({ time, network, seed, isRegional: false, failovers });
    // With Envoys, a policy has no overrides, so any key and time give the same limit.
    const limit = quotaLimits(compileWithoutNode(POLICY, configuration.options))("", 0);
    this.#setup = setup;
    this.#time = time;
    this.#store = store;
    this.#limit = limit;

    const log = createClaimLog(store);
    const onMessage = () => {
      this.#messages += 1;
    };
    this.#nodes = regions.map(
      (_, index) => new QuotaProcess({ index, limit, store, log, onMessage }),
    );
    this.#envoys = weights.map((_, index) => new SimulatedEnvoy(time, () => this.#connect(index)));
    this.#drawEnvoyIndex = createWeighted(weights, createSeededRandom(seed, STREAMS.envoyChoice));

    if (stopsUs !== undefined) time.at(startUs + stopsUs, () => this.#envoys[0]?.stop());
    planFaults(faults, { time, network, stores: [store], nodes: this.#nodes }, startUs);
  }

  async run(): Promise<ConfigurationReport> {
    const { scenario, configuration, startUs } = this.#setup;
    const { seed, durationUs, nodes } = scenario;
    const time = this.#time;
    const meter = new Meter(this.#setup, time);

    for (const request of createRequests(configuration.traffic, nodes, seed)) {
      const arrivalUs = startUs + request.atUs;
      if (time.nextUs <= arrivalUs) await time.runUntil(arrivalUs);
      else time.nowUs = arrivalUs;

      meter.arrived(request);
      const outcome = this.#drawRunningEnvoy().decide(request.key);
      meter.answered(request, {
        allowed: outcome !== "denied",
        source: outcome === "unassigned" ? "fail-open" : "credit",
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

  #drawRunningEnvoy(): SimulatedEnvoy {
    for (;;) {
      const envoy = this.#envoys[this.#drawEnvoyIndex()]!;
      if (!envoy.isStopped) return envoy;
    }
  }

  /** Connects an Envoy to a node that passes its health check, if there is one. */
  #connect(index: number): EnvoyConnection | undefined {
    const envoy = this.#envoys[index]!;
    const firstAssignedUs = new Map<string, number>();
    this.#firstAssignedUs[index] = firstAssignedUs;

    const healthy = this.#nodes.filter(({ isHealthy }) => isHealthy);
    return healthy[index % healthy.length]?.connect((assignments) => {
      for (const [key, assignment] of assignments) {
        const rateBefore = envoy.rateOf(key);
        envoy.assign(key, assignment);

        const isFirst = rateBefore === 0 || !firstAssignedUs.has(key);
        if (isFirst) firstAssignedUs.set(key, this.#time.nowUs);
        else if (envoy.rateOf(key) > rateBefore) this.#recordGrownShare(key);
      }
    });
  }

  #recordGrownShare(key: string): void {
    if (this.#isLogImpaired()) return;

    const rates = this.#envoys.map((envoy, index) => {
      const ageUs = this.#time.nowUs - (this.#firstAssignedUs[index]?.get(key) ?? 0);
      return ageUs > FIRST_SHARE_US ? envoy.rateOf(key) : 0;
    });
    this.#maxAssigned = Math.max(this.#maxAssigned, sum(rates));
  }

  /** Whether some node may have missed claims. The limit is not guaranteed then. */
  #isLogImpaired(): boolean {
    const nowUs = this.#time.nowUs - this.#setup.startUs;
    const hasFault = this.#setup.scenario.faults.some(({ fault, atUs, untilUs }) => {
      const affectsLog =
        fault.startsWith("store-") || ["partition", "network", "pause"].includes(fault);
      return affectsLog && atUs <= nowUs && nowUs <= untilUs + RECOVERY_US;
    });
    return hasFault || this.#nodes.some(({ hasLogFailure }) => hasLogFailure);
  }

  #verdict(): CheckResult {
    // A limit of 0 would give NaN.
    const ratio = this.#maxAssigned / this.#limit.perSecond || 0;
    const detail = `when a share grew, all shares of its key were at most ${ratio.toFixed(3)} × the limit`;
    return { check: "bound", held: ratio <= 1 + ROUNDING, detail };
  }
}

/** Creates the log in the store, in which the quota nodes claim shares. It is lost if the server is replaced. */
function createClaimLog(store: SimulatedStore): ClaimLog {
  const createEmptyLog = () => memoryClaimLog(() => store.time.nowUs / 1_000);
  let log = createEmptyLog();

  return (claims, after) => {
    const isNewServer = !store.hasScripts;
    if (isNewServer) log = createEmptyLog();
    store.hasScripts = true;
    if (claims !== "") store.keyUpdates += 1;
    return log(claims, after);
  };
}
