// The simulated network between the nodes, and between the nodes and the store. It delays, loses and duplicates
// messages, and can be partitioned. Connections to the store keep messages in order; messages between nodes can
// overtake each other.

import type { Random } from "tidegate/internal";
import type { NetworkOptions } from "../scenario/network.ts";
import { type CheckedNetwork, completeNetwork, DEFAULT_NETWORK } from "../scenario/network.ts";
import { createSeededRandom, exponential, STREAMS } from "./seeded-random.ts";
import type { VirtualTime } from "./virtual-time.ts";

/** A request travels from a node to the store, and a response back. */
export type Direction = "request" | "response";

/** The messages between a node and the store that are lost. */
export type Cut = Direction | "both";

/** A partition: messages between nodes on different sides are lost. */
export interface NetworkPartition {
  /** Side of each node, from 0; undefined if the node reaches all sides. */
  readonly sideOf: readonly (number | undefined)[];
  /** Side of the store, from 0; undefined if all nodes reach it. */
  readonly storeSide: number | undefined;
  /** Which crossings are lost: "forward" is from a side to a later one, "back" to an earlier one. */
  readonly lost: "both" | "forward" | "back";
}

/** Number and size of the messages between nodes. */
export interface MessageCounts {
  /** A duplicated message counts once. */
  sent: number;
  sentBytes: number;
  /** A duplicated message counts twice, a message to a node that is down not at all. */
  arrived: number;
  arrivedBytes: number;
}

/** Options of a `SimulatedNetwork`. */
export interface SimulatedNetworkOptions extends NetworkOptions {
  /** The virtual time in which messages travel. */
  readonly time: VirtualTime;
  /** Default 1. */
  readonly seed?: number;
  /** Region of each node; by default all are in one. The store is in the region of the first node. */
  readonly regions?: readonly string[];
}

export const NO_MESSAGES: Readonly<MessageCounts> = {
  sent: 0,
  sentBytes: 0,
  arrived: 0,
  arrivedBytes: 0,
};

/** A store that all regions share is in the region of this node. */
const NODE_BESIDE_STORE = 0;

/** The quality of the connection between two places. */
type Link = Pick<CheckedNetwork, "latencyMs" | "jitterMs" | "loss">;

/** Handles a message that arrives at a node. */
export type MessageReceiver = (message: Uint8Array) => void;

/** A network in virtual time. Nodes are numbered from 0. */
export class SimulatedNetwork {
  /** Current latencies, loss and so on. Can be replaced at any time. */
  options: CheckedNetwork;
  /** Nodes that are currently cut off from the store. */
  readonly cuts = new Map<number, Cut>();
  readonly partitions = new Set<NetworkPartition>();
  readonly messages: MessageCounts = { ...NO_MESSAGES };

  readonly #time: VirtualTime;
  readonly #regions: readonly string[];
  readonly #storeRandom: Random;
  readonly #peerRandom: Random;
  /** By address. */
  readonly #receivers = new Map<string, { node: number; receive: MessageReceiver }>();

  constructor({ time, seed = 1, regions = [], ...options }: SimulatedNetworkOptions) {
    this.options = completeNetwork(DEFAULT_NETWORK, options);
    this.#time = time;
    this.#regions = regions;
    this.#storeRandom = createSeededRandom(seed, STREAMS.networkToStore);
    this.#peerRandom = createSeededRandom(seed, STREAMS.networkToPeers);
  }

  // Between a node and the store

  /**
   * Draws the travel time of a message between a node and its store in microseconds, or undefined if it is lost.
   * A regional store is in the node's region. Any other is in the region of the first node.
   */
  travelUs(node: number, direction: Direction, { isRegional = false } = {}): number | undefined {
    const link = this.#linkOf(node, isRegional ? node : NODE_BESIDE_STORE);
    const random = this.#storeRandom;
    // Draw both numbers even if the message is lost, so that a cut does not change the latency of later messages.
    const isLost = random.next() < link.loss;
    const travelUs = Math.round(1_000 * (link.latencyMs + exponential(random, link.jitterMs)));

    const cut = this.cuts.get(node);
    if (isLost || cut === "both" || cut === direction) return undefined;
    if (isRegional) return travelUs;

    const isPartitioned =
      direction === "request"
        ? this.#isPartitioned(node, "store")
        : this.#isPartitioned("store", node);
    return isPartitioned ? undefined : travelUs;
  }

  // Between nodes

  /** Registers the receiver for an address. Replaces the previous one. */
  join(address: string, node: number, receive: MessageReceiver): void {
    this.#receivers.set(address, { node, receive });
  }

  /** Removes the receiver, unless another has replaced it. */
  leave(address: string, receive: MessageReceiver): void {
    if (this.#receivers.get(address)?.receive === receive) this.#receivers.delete(address);
  }

  /** Sends a message from one node to the address of another. */
  send(from: number, address: string, message: Uint8Array): void {
    const { messages } = this;
    messages.sent += 1;
    messages.sentBytes += message.length;

    const to = this.#receivers.get(address)?.node;
    // Draw also if nobody receives the message, so that a crash does not change the delays of later ones.
    const delays = this.#drawDelaysUs(from, to ?? from);
    if (to === undefined) return;

    // The sender may reuse the buffer.
    const copy = message.slice();
    for (const delayUs of delays) {
      this.#time.at(this.#time.nowUs + delayUs, () => this.#arrive(address, copy));
    }
  }

  resetMessageCounts(): void {
    Object.assign(this.messages, NO_MESSAGES);
  }

  #arrive(address: string, message: Uint8Array): void {
    const receiver = this.#receivers.get(address);
    if (receiver === undefined) return;
    this.messages.arrived += 1;
    this.messages.arrivedBytes += message.length;
    receiver.receive(message);
  }

  /** Returns the delay of each copy that arrives, in microseconds: none, one or two. */
  #drawDelaysUs(from: number, to: number): number[] {
    const { duplication, reordering, reorderingMs } = this.options;
    const link = this.#linkOf(from, to);
    const random = this.#peerRandom;
    const drawDelayUs = () => {
      const maxLateMs = random.next() < reordering ? reorderingMs : 0;
      const lateMs = maxLateMs * random.next();
      return Math.round(1_000 * (link.latencyMs + exponential(random, link.jitterMs) + lateMs));
    };

    // Always draw all numbers, so that the fate of this message does not change later ones.
    const isLost = random.next() < link.loss;
    const isDuplicated = random.next() < duplication;
    const duplicateUs = drawDelayUs();
    const originalUs = drawDelayUs();

    if (isLost || this.#isPartitioned(from, to)) return [];
    return isDuplicated ? [duplicateUs, originalUs] : [originalUs];
  }

  #linkOf(from: number, to: number): Link {
    // The latency, jitter and loss at the top level of the options are those within a region.
    const withinRegion: Link = this.options;
    return this.#regions[from] === this.#regions[to] ? withinRegion : this.options.betweenRegions;
  }

  /** Whether a partition drops the messages from the sender to the receiver. */
  #isPartitioned(sender: number | "store", receiver: number | "store"): boolean {
    for (const { sideOf, storeSide, lost } of this.partitions) {
      const from = sender === "store" ? storeSide : sideOf[sender];
      const to = receiver === "store" ? storeSide : sideOf[receiver];
      if (from === undefined || to === undefined || from === to) continue;

      const crossing = from < to ? "forward" : "back";
      if (lost === "both" || lost === crossing) return true;
    }
    return false;
  }
}
