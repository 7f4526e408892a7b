// Runs one configuration of a scenario on simulated nodes: builds the cluster, sends the traffic, and reports.

import type { Random } from "tidegate/internal";
import { Checkers } from "./checks/checkers.ts";
import { Meter } from "./measure/meter.ts";
import type { RunSetup } from "./measure/run-setup.ts";
import type { ConfigurationReport, MessageReport } from "./reports/report.ts";
import type { CheckedConfiguration } from "./scenario/configurations.ts";
import { listFailovers } from "./scenario/faults.ts";
import { planFaults } from "./world/fault-plan.ts";
import { IdleTime } from "./world/idle-time.ts";
import { createSeededRandom, STREAMS } from "./world/seeded-random.ts";
import { SimulatedBackend } from "./world/simulated-backend.ts";
import { SimulatedFile } from "./world/simulated-file.ts";
import { SimulatedNetwork } from "./world/simulated-network.ts";
import { SimulatedNode } from "./world/simulated-node.ts";
import { SimulatedStore } from "./world/simulated-store.ts";
import { addTo, sum } from "./world/sums.ts";
import { createRequests, type SimulatedRequest } from "./world/traffic.ts";
import { VirtualTime } from "./world/virtual-time.ts";

/** Time after the end of the traffic for requests in flight. */
const DRAIN_US = 5_000_000;

export class NodeRun {
  readonly #setup: RunSetup;
  readonly #time: VirtualTime;
  readonly #meter: Meter;
  readonly #network: SimulatedNetwork;
  readonly #checkers: Checkers | undefined;
  readonly #backend: SimulatedBackend | undefined;
  /** One store for each region if the limits are split by region, otherwise a single one. */
  readonly #stores: readonly SimulatedStore[];
  readonly #nodes: readonly SimulatedNode[];
  readonly #idle: IdleTime;

  /** Events of the same time run in the order of their planning, so reordering these steps changes the reports. */
  constructor(setup: RunSetup, { hasChecks }: { readonly hasChecks: boolean }) {
    const { scenario, configuration, startUs } = setup;
    const { seed, regions, backend } = scenario;
    const time = new VirtualTime(startUs - discoveryUs(configuration));
    const network = new SimulatedNetwork({ ...scenario.network, time, seed, regions });
    this.#setup = setup;
    this.#time = time;
    this.#network = network;
    this.#meter = new Meter(setup, time);
    this.#checkers = hasChecks ? new Checkers(setup, time, this.#meter) : undefined;
    this.#backend = backend ? new SimulatedBackend(backend, time, seed) : undefined;

    const storeByNode = this.#createStoreByNode();
    const skewRandom = createSeededRandom(seed, STREAMS.clockSkew);
    const nodes = regions.map((_, index) => this.#createNode(index, storeByNode, skewRandom));
    this.#stores = [...new Set(storeByNode)];
    this.#nodes = nodes;

    planFaults(scenario.faults, { time, network, stores: this.#stores, nodes }, startUs);
    this.#checkers?.watch(nodes);
    const readActivity = () => ({ ...network.messages, storeCalls: this.#countStoreCalls() });
    this.#idle = new IdleTime(setup, { time, nodes, readActivity });
  }

  async run(): Promise<ConfigurationReport> {
    const messages = await this.#runTraffic();
    const afterDrain = await this.#drain();
    await this.#waitForChecks();

    const measured = this.#meter.measured();
    const totals = {
      ...measured,
      lostUnits: this.#sumLostUnits(),
      movedShares: Math.max(...this.#stores.map((store) => store.movedShares)),
    };
    const verdicts = this.#checkers?.verdicts(this.#nodes, totals) ?? [];
    return { ...measured, ...afterDrain, messages, verdicts };
  }

  /** Returns the messages during the traffic, without those of the discovery before it. */
  async #runTraffic(): Promise<MessageReport> {
    await this.#time.runUntil(this.#setup.startUs);
    this.#network.resetMessageCounts();
    await this.#sendTraffic();
    return this.#countMessages();
  }

  /** Lets the requests in flight end, and returns the totals at that time. */
  async #drain() {
    await this.#time.runUntil(this.#trafficEndUs + DRAIN_US);
    return {
      unansweredRequests: sum(this.#nodes.map(({ pending }) => pending)),
      storeCalls: Math.round(this.#idle.skipped.storeCalls) + this.#countStoreCalls(),
      keyUpdates: sum(this.#stores.map((store) => store.keyUpdates)),
    };
  }

  /** After churn, the last counts must reach all nodes. The checks may need more time still. */
  async #waitForChecks(): Promise<void> {
    const { scenario, configuration } = this.#setup;
    const spreadUs = scenario.churnUs > 0 ? discoveryUs(configuration) : 0;
    const waitUs = Math.max(this.#checkers?.idleUs ?? 0, DRAIN_US + spreadUs);
    await this.#time.runUntil(this.#trafficEndUs + waitUs);
  }

  get #trafficEndUs(): number {
    return this.#setup.startUs + this.#setup.scenario.durationUs;
  }

  async #sendTraffic(): Promise<void> {
    const { scenario, configuration, startUs } = this.#setup;
    // Whether the last request may have left promises whose callbacks have not run yet.
    let hasOpenPromises = true;

    for (const request of createRequests(configuration.traffic, scenario.nodes, scenario.seed)) {
      const arrivalUs = startUs + request.atUs;
      const isQuiet = !hasOpenPromises && this.#time.nextUs > arrivalUs;
      if (this.#idle.isLong(arrivalUs)) {
        await this.#idle.pass(arrivalUs);
      } else if (isQuiet) {
        // Nothing can happen before the request, and runUntil() would cost a tick of the real event loop.
        this.#time.nowUs = arrivalUs;
      } else {
        await this.#time.runUntil(arrivalUs);
      }

      this.#meter.arrived(request);
      const node = this.#chooseNode(request);
      if (node === undefined) this.#meter.lost(request);
      else node.receive(request);
      hasOpenPromises = this.#backend !== undefined || (node?.isDeciding(request) ?? false);
    }
    await this.#idle.pass(this.#trafficEndUs);
  }

  /** Returns the request's preferred node, or the next one that is ready. If none is, a joining node has to answer. */
  #chooseNode(request: SimulatedRequest): SimulatedNode | undefined {
    const nodes = this.#nodes;
    const wanted = nodes.some(({ state }) => state === "ready") ? "ready" : "joining";
    for (let offset = 0; offset < nodes.length; offset += 1) {
      const node = nodes[(request.node + offset) % nodes.length];
      if (node?.state === wanted) return node;
    }
    return undefined;
  }

  #createStoreByNode(): SimulatedStore[] {
    const { scenario, configuration, startUs } = this.#setup;
    const isRegional = configuration.options.regions !== undefined;
    const options = {
      time: this.#time,
      network: this.#network,
      seed: scenario.seed,
      isRegional,
      failovers: listFailovers(scenario.faults, startUs),
    };

    const names = scenario.regions.map((region) => (isRegional ? region : "shared"));
    const stores = new Map(
      Array.from(new Set(names), (name) => [name, new SimulatedStore(options)]),
    );
    return names.map((name) => stores.get(name)!);
  }

  #createNode(
    index: number,
    storeByNode: readonly SimulatedStore[],
    skewRandom: Random,
  ): SimulatedNode {
    const { scenario, configuration } = this.#setup;
    const store = storeByNode[index]!;
    return new SimulatedNode({
      index,
      nodeCount: scenario.nodes,
      nodesOnStore: storeByNode.filter((other) => other === store).length,
      region: scenario.regions[index]!,
      configuration,
      store,
      backend: this.#backend,
      file: scenario.churnUs > 0 ? new SimulatedFile() : undefined,
      random: createSeededRandom(scenario.seed, STREAMS.node(index)),
      skewUs: Math.round((2 * skewRandom.next() - 1) * scenario.clockSkewMs * 1_000),
      onAnswered: (decided) => {
        this.#meter.answered(decided.request, decided.decision);
        this.#checkers?.answered(decided);
      },
      onLost: (request) => {
        this.#meter.lost(request);
        this.#checkers?.lost(request);
      },
    });
  }

  #countStoreCalls(): number {
    return sum(this.#stores.map(({ calls }) => calls));
  }

  /** Includes the estimate for the skipped idle time. */
  #countMessages(): MessageReport {
    const total = (name: keyof MessageReport) =>
      this.#network.messages[name] + Math.round(this.#idle.skipped[name]);
    return {
      sent: total("sent"),
      sentBytes: total("sentBytes"),
      arrived: total("arrived"),
      arrivedBytes: total("arrivedBytes"),
    };
  }

  #sumLostUnits(): Map<string, number> {
    const totals = new Map<string, number>();
    for (const { lostUnits } of this.#stores) {
      for (const [counter, units] of lostUnits) addTo(totals, counter, units);
    }
    return totals;
  }
}

/** Returns the time that nodes with gossip need to discover each other. They start that long before the traffic. */
function discoveryUs({ gossip }: CheckedConfiguration): number {
  if (gossip === undefined) return 0;
  return 1_000 * Math.max(2_000, 5 * gossip.intervalMs, 3 * gossip.regionIntervalMs);
}
