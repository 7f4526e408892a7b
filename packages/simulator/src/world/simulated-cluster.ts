// The machines of a run: nodes with limiters, their stores, and the network between them.

import type { RunSetup } from "../measure/run-setup.ts";
import { listFailovers } from "../scenario/faults.ts";
import { createSeededRandom, STREAMS } from "./seeded-random.ts";
import { SimulatedBackend } from "./simulated-backend.ts";
import { SimulatedFile } from "./simulated-file.ts";
import { SimulatedNetwork } from "./simulated-network.ts";
import { type NodeOptions, SimulatedNode } from "./simulated-node.ts";
import { SimulatedStore } from "./simulated-store.ts";
import { addTo, sum } from "./sums.ts";
import type { SimulatedRequest } from "./traffic.ts";
import type { VirtualTime } from "./virtual-time.ts";

export class SimulatedCluster {
  readonly network: SimulatedNetwork;
  /** One store for each region if the limits are split by region, otherwise a single one. */
  readonly stores: readonly SimulatedStore[];
  readonly nodes: readonly SimulatedNode[];

  constructor(
    setup: RunSetup,
    time: VirtualTime,
    listener: Pick<NodeOptions, "onAnswered" | "onLost">,
  ) {
    const { scenario, configuration } = setup;
    const { seed, regions, clockSkewMs } = scenario;
    this.network = new SimulatedNetwork({ ...scenario.network, time, seed, regions });
    const backend = scenario.backend
      ? new SimulatedBackend(scenario.backend, time, seed)
      : undefined;
    const storeByNode = createStoreByNode(setup, time, this.network);
    this.stores = [...new Set(storeByNode)];

    const skewRandom = createSeededRandom(seed, STREAMS.clockSkew);
    const drawSkewUs = () => Math.round((2 * skewRandom.next() - 1) * clockSkewMs * 1_000);
    this.nodes = storeByNode.map((store, index) => {
      return new SimulatedNode({
        index,
        nodeCount: scenario.nodes,
        nodesOnStore: storeByNode.filter((other) => other === store).length,
        region: regions[index]!,
        configuration,
        store,
        backend,
        file: scenario.churnUs > 0 ? new SimulatedFile() : undefined,
        random: createSeededRandom(seed, STREAMS.node(index)),
        skewUs: drawSkewUs(),
        ...listener,
      });
    });
  }

  /** Returns the request's preferred node, or the next one that is ready. If none is, a joining node has to answer. */
  chooseNode(request: SimulatedRequest): SimulatedNode | undefined {
    const { nodes } = this;
    const wanted = nodes.some(({ state }) => state === "ready") ? "ready" : "joining";
    for (let offset = 0; offset < nodes.length; offset += 1) {
      const node = nodes[(request.node + offset) % nodes.length];
      if (node?.state === wanted) return node;
    }
    return undefined;
  }

  get pendingRequests(): number {
    return sum(this.nodes.map(({ pending }) => pending));
  }

  get storeCalls(): number {
    return sum(this.stores.map(({ calls }) => calls));
  }

  /** The operations on keys in those calls. */
  get keyUpdates(): number {
    return sum(this.stores.map(({ keyUpdates }) => keyUpdates));
  }

  /** The largest part of `maxOvershoot` that has moved between the nodes of a store, as they joined and left. */
  get movedShares(): number {
    return Math.max(...this.stores.map(({ movedShares }) => movedShares));
  }

  /** By counter, the units that failovers of the stores have lost. */
  get lostUnits(): Map<string, number> {
    const totals = new Map<string, number>();
    for (const { lostUnits } of this.stores) {
      for (const [counter, units] of lostUnits) addTo(totals, counter, units);
    }
    return totals;
  }
}

function createStoreByNode(
  { scenario, configuration, startUs }: RunSetup,
  time: VirtualTime,
  network: SimulatedNetwork,
): SimulatedStore[] {
  const { seed, regions, faults } = scenario;
  const isRegional = configuration.options.regions !== undefined;
  const options = { time, network, seed, isRegional, failovers: listFailovers(faults, startUs) };

  const names = regions.map((region) => (isRegional ? region : "shared"));
  const stores = new Map(Array.from(new Set(names), (name) => [name, new SimulatedStore(options)]));
  return names.map((name) => stores.get(name)!);
}
