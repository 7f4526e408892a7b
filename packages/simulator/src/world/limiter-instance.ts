// A real limiter, wired to the simulated clock, store and network. A node starts a new instance at each restart.

import { type CheckRequest, createLimiter, type Decision, type Limiter } from "tidegate";
import { type Gossip, gossip } from "tidegate/gossip";
import type { GossipStatus, InternalTelemetry, Random } from "tidegate/internal";
import { shareStore, wrapStore } from "tidegate/internal";
import { type CheckedConfiguration, POLICY } from "../scenario/configurations.ts";
import type { SimulatedFile } from "./simulated-file.ts";
import type { SimulatedProcess } from "./simulated-process.ts";
import type { SimulatedStore } from "./simulated-store.ts";
import { SimulatedTransport } from "./simulated-transport.ts";
import { type ConnectedStore, connect } from "./store-connection.ts";
import { createLoop } from "./virtual-time.ts";

/** The settings that all instances on one node share. */
export interface InstanceOptions {
  /** Index of the node, from 0. */
  readonly index: number;
  readonly nodeCount: number;
  /** Number of nodes that use the same store as this one. */
  readonly nodesOnStore: number;
  readonly region: string;
  readonly configuration: CheckedConfiguration;
  readonly store: SimulatedStore;
  /** The file for the counts of gossip. Only scenarios with `churn` have one. */
  readonly file: SimulatedFile | undefined;
  readonly random: Random;
}

export class LimiterInstance {
  readonly limiter: Limiter;
  /** Only with the coordinations "central" and "hybrid". */
  readonly connection: ConnectedStore | undefined;
  /** Only with gossip. */
  readonly transport: SimulatedTransport | undefined;
  #readGossipStatus: (() => GossipStatus) | undefined;
  #reportedDecision: Decision | undefined;

  /** @param readClockUs reads the node's wall clock, which may be skewed. */
  constructor(options: InstanceOptions, process: SimulatedProcess, readClockUs: () => number) {
    const { index, nodesOnStore, region, configuration, store, random } = options;
    const { coordination } = configuration;
    const usesStore = coordination === "central" || coordination === "hybrid";
    this.connection = usesStore
      ? connect(store, index, process.run, configuration.policy.timeoutMs)
      : undefined;
    this.transport = configuration.gossip ? createTransport(options, process) : undefined;

    const telemetry: InternalTelemetry = {
      // The ideal limiter gets the same requests, and warns once for all nodes.
      onWarning() {},
      onDecision: (decision) => {
        this.#reportedDecision = decision;
      },
      gossipWatched: (readStatus) => {
        this.#readGossipStatus = readStatus;
      },
    };
    const loop = createLoop(store.time, process.run);
    this.limiter = createLimiter({
      policies: { [POLICY]: configuration.options },
      region,
      store: this.connection ? wrapStore(shareStore(this.connection)) : undefined,
      expectedNodes: usesStore ? nodesOnStore : undefined,
      gossip: this.transport ? createGossip(options, this.transport) : undefined,
      clock: { now: readClockUs, steady: () => store.time.nowUs },
      internal: { timer: loop, scheduler: loop, random },
      telemetry,
    });
  }

  /** Returns undefined without gossip. */
  gossipStatus(): GossipStatus | undefined {
    return this.#readGossipStatus?.();
  }

  /**
   * Like the limiter's `check`, but returns a decision that was made in memory without a promise. Waiting for a promise
   * costs a tick of the real event loop, and those ticks would take most of a simulation's run time.
   */
  check(request: CheckRequest): Decision | Promise<Decision> {
    this.#reportedDecision = undefined;
    const promise = this.limiter.check(request);
    // The limiter reports a decision in memory to `onDecision` before it returns.
    return this.#reportedDecision ?? promise;
  }
}

function createTransport(
  { index, nodeCount, store }: InstanceOptions,
  process: SimulatedProcess,
): SimulatedTransport {
  const addressOf = (node: number) => `node-${node + 1}`;
  const addresses = Array.from({ length: nodeCount }, (_, node) => addressOf(node));
  return new SimulatedTransport({
    network: store.network,
    node: index,
    address: addressOf(index),
    members: () => addresses,
    run: process.run,
  });
}

function createGossip(
  { configuration, file }: InstanceOptions,
  transport: SimulatedTransport,
): Gossip {
  const inMemory = gossip({ ...configuration.gossip?.options, transport, secret: false });
  return file ? file.attach(inMemory) : inMemory;
}
