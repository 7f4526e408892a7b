// Simulated Envoys that share one limit through two real quota nodes, in virtual time.

import { memoryClaimLog } from "../../../envoy-quota/src/claim-log.ts";
import { QuotaNode } from "../../../envoy-quota/src/quota-node.ts";
import { type EnvoyConnection, SimulatedEnvoy } from "../../src/envoys/simulated-envoy.ts";
import { createLoop, type VirtualTime } from "../../src/world/virtual-time.ts";

export const LIMIT_PER_S = 100;
const LIMIT = { capacity: LIMIT_PER_S, perSecond: LIMIT_PER_S };

export class Fleet {
  #running: SimulatedEnvoy[] = [];
  /** The latest stream of each Envoy that has ever had one. */
  readonly #connections = new Map<SimulatedEnvoy, EnvoyConnection>();
  readonly #nodes: readonly QuotaNode[];
  readonly #time: VirtualTime;

  constructor(time: VirtualTime) {
    const timer = { ...createLoop(time, (work) => work()), now: () => time.nowUs / 1_000 };
    const log = memoryClaimLog(timer.now);
    this.#nodes = ["a", "b"].map((name) => new QuotaNode({ name, log, timer }));
    this.#time = time;
  }

  get running(): readonly SimulatedEnvoy[] {
    return this.#running;
  }

  /** Starts an Envoy. The number of Envoys that have connected so far chooses its node. */
  start(): SimulatedEnvoy {
    const node = this.#nodes[this.#connections.size % this.#nodes.length]!;

    // The Envoy calls back whenever it needs a stream.
    const envoy: SimulatedEnvoy = new SimulatedEnvoy(this.#time, () => {
      const connection = connect(node, envoy, this.#time);
      this.#connections.set(envoy, connection);
      return connection;
    });
    this.#running.push(envoy);
    return envoy;
  }

  stop(envoy: SimulatedEnvoy): void {
    envoy.stop();
    this.#running = this.#running.filter((other) => other !== envoy);
  }

  closeStream(envoy: SimulatedEnvoy): void {
    this.#connections.get(envoy)!.close();
  }
}

/** Opens a stream from an Envoy to a node. The node's messages take a millisecond. */
function connect(node: QuotaNode, envoy: SimulatedEnvoy, time: VirtualTime): EnvoyConnection {
  const later = (work: () => void) => {
    time.at(time.nowUs + 1_000, work);
  };
  const stream = node.open({
    send(assignments) {
      for (const [key, assignment] of assignments) later(() => envoy.assign(key, assignment));
    },
    // A confirmation takes a round trip.
    confirm: (received) => later(() => later(received)),
  });
  const key = { id: "acme", limit: () => LIMIT };
  const connection = {
    isOpen: true,
    report(usages: Parameters<EnvoyConnection["report"]>[0]) {
      if (connection.isOpen) stream.report(usages.map((usage) => ({ ...usage, key })));
    },
    close() {
      connection.isOpen = false;
      stream.close();
    },
  };
  return connection;
}
