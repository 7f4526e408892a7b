// Runs a configuration with `envoys`. Simulated Envoys decide the requests, each by the share of the limit that a real
// quota node has assigned to it. The nodes agree on the shares through a log in the store.

import { compileWithoutNode } from "tidegate/internal/options";
import { type ClaimLog, memoryClaimLog, type QuotaLimit, quotaLimits } from "tidegate-envoy-quota";
import { Meter } from "../measure/meter.ts";
import type { RunSetup } from "../measure/run-setup.ts";
import type { ConfigurationReport } from "../report.ts";
import { POLICY } from "../scenario/configurations.ts";
import type { CheckedEnvoys } from "../scenario/envoys.ts";
import { listFailovers } from "../scenario/faults.ts";
import { planFaults } from "../world/fault-plan.ts";
import { createSeededRandom, createWeighted, STREAMS } from "../world/seeded-random.ts";
import { SimulatedNetwork } from "../world/simulated-network.ts";
import { SimulatedStore } from "../world/simulated-store.ts";
import { createRequests } from "../world/traffic.ts";
import { VirtualTime } from "../world/virtual-time.ts";
import { QuotaProcess } from "./quota-process.ts";
import { ShareCheck } from "./share-check.ts";
import { type EnvoyConnection, SimulatedEnvoy } from "./simulated-envoy.ts";

/** The quota nodes start this long before the traffic. */
const HEAD_START_US = 1_000_000;

export class EnvoyRun {
  readonly #setup: RunSetup;
  readonly #time: VirtualTime;
  readonly #store: SimulatedStore;
  readonly #nodes: readonly QuotaProcess[];
  readonly #envoys: readonly SimulatedEnvoy[];
  readonly #drawEnvoyIndex: () => number;
  readonly #check: ShareCheck;
  #messages = 0;

  constructor(setup: RunSetup, { weights, stopsUs }: CheckedEnvoys) {
    const { scenario, startUs } = setup;
    const { seed, regions, faults } = scenario;
    const time = new VirtualTime(startUs - HEAD_START_US);
    const network = new SimulatedNetwork({ ...scenario.network, time, seed, regions });
    const failovers = listFailovers(faults, startUs);
    const store = new SimulatedStore({ time, network, seed, isRegional: false, failovers });
    this.#setup = setup;
    this.#time = time;
    this.#store = store;

    const limit = compileLimit(setup);
    const log = createClaimLog(store);
    const onMessage = () => {
      this.#messages += 1;
    };
    this.#nodes = regions.map(
      (_, index) => new QuotaProcess({ index, limit, store, log, onMessage }),
    );

    this.#envoys = weights.map((_, index) => new SimulatedEnvoy(time, () => this.#connect(index)));
    this.#check = new ShareCheck(setup, { time, limit, nodes: this.#nodes, envoys: this.#envoys });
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
      // Like a node with credit, an Envoy decides alone, within a share that it was given in advance.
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
      verdicts: [this.#check.verdict()],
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
    const onAssigned = this.#check.watchStream(envoy);

    const healthy = this.#nodes.filter(({ isHealthy }) => isHealthy);
    return healthy[index % healthy.length]?.connect((assignments) => {
      for (const [key, assignment] of assignments) {
        const rateBefore = envoy.rateOf(key);
        envoy.assign(key, assignment);
        onAssigned(key, rateBefore);
      }
    });
  }
}

/** With Envoys, a policy has no overrides, so any key and time give the same limit. */
function compileLimit({ configuration }: RunSetup): QuotaLimit {
  const limitOf = quotaLimits(compileWithoutNode(POLICY, configuration.options));
  const anyKey = "";
  const anyTime = 0;
  return limitOf(anyKey, anyTime);
}

/** Creates the log in the store, in which the quota nodes claim shares. It is lost if the server is replaced. */
function createClaimLog(store: SimulatedStore): ClaimLog {
  const createEmptyLog = () => memoryClaimLog(() => store.time.nowUs / 1_000);
  let log = createEmptyLog();

  return (claims, after) => {
    // In Redis the log is a script. A new server has neither that script nor the log, and the first call loads it.
    const isNewServer = !store.hasScripts;
    if (isNewServer) log = createEmptyLog();
    store.hasScripts = true;

    const isReadOnly = claims === "";
    if (!isReadOnly) store.keyUpdates += 1;
    return log(claims, after);
  };
}
