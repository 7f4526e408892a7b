// The gossip transport of a simulated node. It sends messages over the simulated network, in virtual time.

import type { Transport } from "tidegate/gossip";
import type { SimulatedNetwork } from "./simulated-network.ts";

/** Options of a `SimulatedTransport`. */
export interface SimulatedTransportOptions {
  /** Carries the messages. All nodes use the same one. */
  readonly network: SimulatedNetwork;
  /** Number of the node in the network, from 0. */
  readonly node: number;
  /** Address of this node, as in `members`. */
  readonly address: string;
  /** Returns the addresses of all nodes, including those that are down. */
  readonly members: () => readonly string[];
  /** Runs the handler of a message: later if the node is paused, never if it has crashed. Default: at once. */
  readonly run?: (callback: () => void) => void;
}

/** A `Transport` over a `SimulatedNetwork`. */
export class SimulatedTransport implements Transport {
  readonly address: string;
  readonly #options: SimulatedTransportOptions;
  #receive: ((message: Uint8Array) => void) | undefined;
  readonly #onMessage = (message: Uint8Array) => {
    const { run = (callback: () => void) => callback() } = this.#options;
    run(() => this.#receive?.(message));
  };

  constructor(options: SimulatedTransportOptions) {
    this.#options = options;
    this.address = options.address;
  }

  open(receive: (message: Uint8Array) => void): void {
    this.#receive = receive;
    this.#options.network.join(this.address, this.#options.node, this.#onMessage);
  }

  send(address: string, message: Uint8Array): void {
    this.#options.network.send(this.#options.node, address, message);
  }

  members(): readonly string[] {
    return this.#options.members();
  }

  /** Stops receiving. Messages that arrive later are lost. */
  close(): void {
    this.#receive = undefined;
    this.#options.network.leave(this.address, this.#onMessage);
  }
}
