// One node of a simulation: a real limiter with its own clock. A crash or a restart replaces the limiter.

import { createLimiter, type Decision, type Limiter, type Reservation } from "tidegate";
import { gossip } from "tidegate/gossip";
import type { GossipStatus, Part, Random } from "tidegate/internal";
import { costOf, type InternalTelemetry, shareStore, unitsOf, wrapStore } from "tidegate/internal";
import { type CheckedConfiguration, POLICY } from "../scenario/configurations.ts";
import type { SimulatedBackend } from "./simulated-backend.ts";
import type { SimulatedFile } from "./simulated-file.ts";
import { type ConnectedStore, connect, type SimulatedStore } from "./simulated-store.ts";
import { SimulatedTransport } from "./simulated-transport.ts";
import { type SimulatedRequest, toCheckRequest } from "./traffic.ts";
import { createLoop } from "./virtual-time.ts";

/** A request with its decision. */
export interface DecidedRequest {
  readonly request: SimulatedRequest;
  readonly decision: Decision;
  readonly node: SimulatedNode;
  /** The generation of the limiter that decided. After a restart, the old one still answers its requests. */
  readonly generation: number;
  /** The units that the request takes from each count, and keeps after its settlement. */
  readonly parts: readonly Part[];
  /** The end of its work. Only for an allowed request in a scenario with a backend. */
  readonly endUs: number | undefined;
  /** Time of the decision. If the store decided, this is the time at the store, before the answer travelled back. */
  readonly decidedUs: number;
}

/** Receives the results of requests. */
export interface Witness {
  answered(answer: DecidedRequest): void;
  lost(request: SimulatedRequest): void;
}

export interface NodeOptions {
  /** Number of this node, from 0. */
  readonly index: number;
  readonly nodes: number;
  /** Number of nodes that share this node's store. */
  readonly sharing: number;
  readonly region: string;
  readonly configuration: CheckedConfiguration;
  readonly store: SimulatedStore;
  readonly backend: SimulatedBackend | undefined;
  readonly file: SimulatedFile | undefined;
  readonly random: Random;
  /** Offset of the node's clock at the start. */
  readonly skewUs: number;
  readonly witness: Witness;
}

/** A node that can crash, restart, pause and have its clock changed. */
export class SimulatedNode {
  isDown = false;
  /** False after a restart with gossip, until the node has the counts of its peers. */
  isReady = true;
  /** Number of crashes and restarts so far. */
  generation = 0;
  /** Number of times that the clock was set. */
  steps = 0;
  /** The virtual time at which the clock was last set. */
  steppedUs = 0;
  longestStopUs = 0;
  /** True if a check has started whose promise may have to settle before time goes on. */
  isUnsettled = false;
  readonly #options: NodeOptions;
  readonly #pending = new Set<SimulatedRequest>();
  #limiter: Limiter;
  #connection: ConnectedStore | undefined;
  #transport: SimulatedTransport | undefined;
  #status: (() => GossipStatus) | undefined;
  /** Number of the last generation that ended in a crash. Later ones may still be closing. */
  #crashedLife = -1;
  /** One connection for each running limiter, including those that are closing. */
  readonly #connections = new Set<ConnectedStore>();
  /** Callbacks that wait for the end of a pause; undefined if the node is not paused. */
  #paused: (() => void)[] | undefined;
  #skewUs: number;
  #answer: Decision | undefined;

  constructor(options: NodeOptions) {
    this.#options = options;
    this.#skewUs = options.skewUs;
    this.#limiter = this.#start();
  }

  /** Number of the node, from 0. */
  get index(): number {
    return this.#options.index;
  }

  /** Time on the node's own clock. */
  get clockUs(): number {
    return this.#options.store.time.nowUs + this.#skewUs;
  }

  /** Status of the node's gossip; undefined without gossip. */
  gossip(): GossipStatus | undefined {
    return this.#status?.();
  }

  /** Units that a key has left, if the node decides in memory. */
  remaining(key: string): number {
    return this.#limiter.checkNow({ policy: POLICY, key, cost: 0 })!.remaining;
  }

  /** Number of limiters that are still closing. */
  get closing(): number {
    return this.#connections.size - (this.#connection === undefined || this.isDown ? 0 : 1);
  }

  get pending(): number {
    return this.#pending.size;
  }

  /** Checks a request. A paused node does so when the pause ends. */
  ask(request: SimulatedRequest): void {
    this.#pending.add(request);
    this.#run(this.generation, () => this.#check(this.generation, request));
  }

  /** Stops the node at once. Its memory and its pending requests are lost. */
  crash(): void {
    this.#crashedLife = this.generation;
    this.generation += 1;
    this.#connections.clear();
    this.isDown = true;
    this.#transport?.close();
    this.#paused = undefined;
    for (const request of this.#pending) this.#options.witness.lost(request);
    this.#pending.clear();
  }

  /** Closes the limiter in order, and saves the counts. Then the process ends. */
  stop(): void {
    const { file, store } = this.#options;
    const sinceUs = store.time.nowUs;
    this.isDown = true;
    void this.#limiter.close().then(() => {
      this.longestStopUs = Math.max(this.longestStopUs, store.time.nowUs - sinceUs);
      file?.save();
      this.crash();
    });
  }

  /** Starts a new limiter after a crash. With gossip, the node is not ready until it has the counts of its peers. */
  restart(keepsFiles = false): void {
    if (!keepsFiles) this.#options.file?.lines.splice(0);
    this.isDown = false;
    this.#limiter = this.#start();
    if (this.#transport === undefined) return;
    const generation = this.generation;
    this.isReady = false;
    void this.#limiter.ping().then(() => {
      if (generation === this.generation) this.isReady = true;
    });
  }

  /** Replaces the limiter with a new one and closes the old one gracefully. */
  redeploy(): void {
    this.#run(this.generation, () => {
      if (this.isDown) return;
      const connection = this.#connection;
      void this.#limiter.close().then(() => this.#connections.delete(connection!));
      this.generation += 1;
      this.restart();
    });
  }

  /** Applies the same policy again, as after a configuration change. */
  reload(): void {
    const { options } = this.#options.configuration;
    this.#run(this.generation, () => this.#limiter.setPolicy(POLICY, options));
  }

  /** Makes a call that is no part of the traffic, if the node is ready. */
  operate(call: (limiter: Limiter) => unknown): void {
    if (!this.isDown && this.isReady) call(this.#limiter);
  }

  pause(): void {
    if (!this.isDown) this.#paused ??= [];
  }

  resume(): void {
    const waiting = this.#paused ?? [];
    this.#paused = undefined;
    const { time } = this.#options.store;
    for (const callback of waiting) time.at(time.nowUs, callback);
  }

  /** Changes the wall clock by `stepUs`, which may be negative. */
  step(stepUs: number): void {
    this.steps += 1;
    this.steppedUs = this.#options.store.time.nowUs;
    this.#skewUs += stepUs;
  }

  #check(generation: number, request: SimulatedRequest): void {
    const { store, backend, witness } = this.#options;
    const connection = this.#connection;
    const asked = toCheckRequest(request);
    const parts = this.#buildParts(request);
    const answered = (decision: Decision, decidedUs: number, endUs?: number) => {
      this.#pending.delete(request);
      witness.answered({ request, decision, node: this, generation, parts, endUs, decidedUs });
    };
    this.#answer = undefined;
    const answer = backend
      ? this.#limiter.reserve(asked, { ttl: backend.ttl })
      : this.#limiter.check(asked);
    // A decision in memory is reported before `check` returns, so it needs no turn of the real event loop.
    if (this.#answer !== undefined && backend === undefined) {
      answered(this.#answer, store.time.nowUs);
      return;
    }
    this.isUnsettled = true;
    void answer.then((decision) => {
      if (generation <= this.#crashedLife) return;
      const withLimiter = (use: (limiter: Limiter) => void) =>
        this.#run(generation, () => use(this.#limiter));
      const endUs = decision.allowed
        ? backend?.serve(decision as Reservation, request.traffic, withLimiter)
        : undefined;
      const isInMemory = decision.source === "fallback" || decision.source === "credit";
      const executedUs = isInMemory ? undefined : connection?.executedUs();
      answered(decision, executedUs ?? store.time.nowUs, endUs);
    });
  }

  #buildParts(request: SimulatedRequest): Part[] {
    const { key, plan, cost } = toCheckRequest(request);
    const { used = cost } = request.traffic;
    const { policies = [] } = this.#options.configuration.limitsOf(key, plan, this.clockUs) ?? {};
    return policies.map((policy) => {
      const estimate = costOf(policy, cost);
      return { policy, key, cost: Math.min(estimate, unitsOf(policy, used) ?? estimate) };
    });
  }

  #run(generation: number, callback: () => void): void {
    if (generation <= this.#crashedLife) return;
    if (this.#paused === undefined) callback();
    else this.#paused.push(() => this.#run(generation, callback));
  }

  #start(): Limiter {
    const { index, sharing, region, configuration, store, random, file } = this.#options;
    const { options: policy, coordination } = configuration;
    const { time } = store;
    const generation = this.generation;
    const run = (callback: () => void) => this.#run(generation, callback);
    const loop = createLoop(time, run);
    const isShared = coordination === "central" || coordination === "hybrid";
    this.#connection = isShared ? connect(store, index, run) : undefined;
    const transport = configuration.gossip && this.#createTransport(run);
    this.#transport = transport;
    if (this.#connection !== undefined) this.#connections.add(this.#connection);
    this.#status = undefined;
    const unsaved =
      transport && gossip({ ...configuration.gossip!.options, transport, secret: false });
    return createLimiter({
      policies: { [POLICY]: policy },
      region,
      store: this.#connection && wrapStore(shareStore(this.#connection)),
      expectedNodes: isShared ? sharing : undefined,
      gossip: file?.attach(unsaved!) ?? unsaved,
      clock: {
        now: () => this.clockUs,
        steady: () => time.nowUs,
      },
      internal: { timer: loop, scheduler: loop, random },
      telemetry: {
        // The ideal limiter gets the same requests, and warns once for all nodes.
        onWarning() {},
        onDecision: (decision) => {
          this.#answer = decision;
        },
        gossipWatched: (status) => {
          this.#status = status;
        },
      } as InternalTelemetry,
    });
  }

  #createTransport(run: (callback: () => void) => void): SimulatedTransport {
    const { index, nodes, store } = this.#options;
    const addresses = Array.from({ length: nodes }, (_, node) => `node-${node + 1}`);
    const { network } = store;
    const address = addresses[index]!;
    return new SimulatedTransport({ network, node: index, address, members: () => addresses, run });
  }
}
