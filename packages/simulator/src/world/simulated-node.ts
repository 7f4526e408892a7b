// One node of a simulation: a machine with its own clock, on which a process runs a real limiter. Faults can pause or
// kill the process, replace the limiter, and set the clock.
//
// Three things nest, and each can outlive the next:
// - The machine, with its clock and its files, lasts for the whole run.
// - A process lasts until a crash or a stop.
// - An instance of the limiter lasts until then, or until a redeployment starts another in the same process.

import type { Decision, Limiter, Reservation } from "tidegate";
import { costOf, type GossipStatus, type Part, unitsOf } from "tidegate/internal";
import { type CheckedConfiguration, POLICY } from "../scenario/configurations.ts";
import { type InstanceOptions, LimiterInstance } from "./limiter-instance.ts";
import type { SimulatedBackend } from "./simulated-backend.ts";
import { SimulatedProcess } from "./simulated-process.ts";
import { type SimulatedRequest, toCheckRequest } from "./traffic.ts";
import type { VirtualTime } from "./virtual-time.ts";

/**
 * - "ready": the node takes requests.
 * - "joining": after a restart with gossip, it waits for the counts of its peers.
 * - "down": it has crashed, or is shutting down.
 *
 * `crash` and `stop` lead to "down". `restart` and `redeploy` lead to "ready", with gossip by way of "joining".
 */
type NodeState = "ready" | "joining" | "down";

export interface NodeOptions extends InstanceOptions {
  readonly backend: SimulatedBackend | undefined;
  /** Offset of the node's clock at the start. */
  readonly skewUs: number;
  readonly onAnswered: (decided: DecidedRequest) => void;
  /** Called for each request that is in flight when the node crashes. */
  readonly onLost: (request: SimulatedRequest) => void;
}

export interface DecidedRequest {
  readonly request: SimulatedRequest;
  readonly decision: Decision;
  readonly node: SimulatedNode;
  /** The generation of the limiter that decided. After a redeployment, the old limiter still answers its requests. */
  readonly generation: number;
  /** For each counter that the request is charged to: the units that it keeps even after its settlement. */
  readonly parts: readonly Part[];
  /** When the backend finishes the request. Only for an allowed request in a scenario with a backend. */
  readonly endUs: number | undefined;
  /** Time of the decision. If the store decided, this is the time at the store, before the response travelled back. */
  readonly decidedUs: number;
}

interface NodeClock {
  /** Its offset from the virtual time. */
  readonly skewUs: number;
  /** How often it was set. */
  readonly steps: number;
  /** The virtual time at which it was last set, or 0. */
  readonly steppedUs: number;
}

export class SimulatedNode {
  readonly index: number;
  readonly #options: NodeOptions;
  readonly #time: VirtualTime;
  #clock: NodeClock;
  #state: NodeState = "ready";
  #longestStopUs = 0;

  #process: SimulatedProcess;
  /** The requests that the process has not answered yet. */
  readonly #pending = new Set<SimulatedRequest>();

  /** The instance that takes new requests. */
  #instance: LimiterInstance;
  /** Identifies that instance: the number of crashes and redeployments so far. */
  #generation = 0;
  /** That instance, and those that are still closing after a redeployment. */
  readonly #openInstances = new Set<LimiterInstance>();

  constructor(options: NodeOptions) {
    this.index = options.index;
    this.#options = options;
    this.#time = options.store.time;
    this.#clock = { skewUs: options.skewUs, steps: 0, steppedUs: 0 };
    this.#process = new SimulatedProcess(this.#time);
    this.#instance = this.#startInstance();
  }

  // What the checks and the reports read

  get state(): NodeState {
    return this.#state;
  }

  /** Time on the node's wall clock. */
  get clockUs(): number {
    return this.#time.nowUs + this.#clock.skewUs;
  }

  get clockSteps(): number {
    return this.#clock.steps;
  }

  get steppedUs(): number {
    return this.#clock.steppedUs;
  }

  /** Number of the store's answers that have arrived in time. */
  get timelyAnswers(): number {
    return this.#instance.connection?.countTimelyAnswers() ?? 0;
  }

  get longestStopUs(): number {
    return this.#longestStopUs;
  }

  /** Number of requests without an answer. */
  get pending(): number {
    return this.#pending.size;
  }

  /** Number of replaced limiters that are still connected to the store. */
  get closing(): number {
    const replaced = [...this.#openInstances].filter((instance) => instance !== this.#instance);
    return replaced.filter(({ connection }) => connection !== undefined).length;
  }

  /** Returns undefined without gossip. */
  gossip(): GossipStatus | undefined {
    return this.#instance.gossipStatus();
  }

  /** Returns the units that a key has left. Only for coordinations that decide in memory. */
  remaining(key: string): number {
    return this.#instance.limiter.checkNow({ policy: POLICY, key, cost: 0 })!.remaining;
  }

  // Requests and calls

  /** Decides a request. A paused node does so when the pause ends. */
  receive(request: SimulatedRequest): void {
    this.#pending.add(request);
    this.#process.run(() => this.#decide(request));
  }

  /** Whether the limiter has got a request, and has not answered it yet. */
  isDeciding(request: SimulatedRequest): boolean {
    return this.#pending.has(request) && this.#process.state === "running";
  }

  /** Makes a call that is not part of the traffic, if the node is ready. */
  operate(call: (limiter: Limiter) => unknown): void {
    if (this.#state === "ready") call(this.#instance.limiter);
  }

  // Faults

  /** Kills the process without warning. */
  crash(): void {
    this.#endProcess();
  }

  /** Shuts down gracefully: closes the limiter, saves its counts, and then ends the process. */
  stop(): void {
    const startUs = this.#time.nowUs;
    this.#state = "down";
    this.#instance.limiter.close().then(() => {
      this.#longestStopUs = Math.max(this.#longestStopUs, this.#time.nowUs - startUs);
      this.#options.file?.save();
      this.#endProcess();
    });
  }

  /** Starts a new limiter after a crash or a stop. */
  restart({ keepsFiles }: { readonly keepsFiles: boolean }): void {
    if (!keepsFiles) this.#options.file?.erase();
    this.#instance = this.#startInstance();
    const hasGossip = this.#instance.transport !== undefined;
    if (!hasGossip) {
      this.#state = "ready";
      return;
    }

    this.#state = "joining";
    const generation = this.#generation;
    this.#instance.limiter.ping().then(() => {
      // The node may have crashed, stopped or been redeployed while it waited.
      const isStillJoining = generation === this.#generation && this.#state === "joining";
      if (isStillJoining) this.#state = "ready";
    });
  }

  /** Starts a new limiter while the old one closes gracefully, as in a rolling deployment. */
  redeploy(): void {
    this.#process.run(() => {
      if (this.#state === "down") return;

      const replaced = this.#instance;
      replaced.limiter.close().then(() => this.#openInstances.delete(replaced));
      this.#generation += 1;
      this.restart({ keepsFiles: false });
    });
  }

  /** Applies the same policy again, as after a change of the configuration file. */
  reload(): void {
    const { options } = this.#options.configuration;
    this.#process.run(() => this.#instance.limiter.setPolicy(POLICY, options));
  }

  pause(): void {
    if (this.#state !== "down") this.#process.pause();
  }

  resume(): void {
    this.#process.resume();
  }

  /** Moves the wall clock by `stepUs`, which may be negative. */
  stepClock(stepUs: number): void {
    const { skewUs, steps } = this.#clock;
    this.#clock = { skewUs: skewUs + stepUs, steps: steps + 1, steppedUs: this.#time.nowUs };
  }

  // Internals

  /** The memory of the process and its pending requests are lost. */
  #endProcess(): void {
    this.#state = "down";
    this.#generation += 1;
    this.#process.kill();
    this.#process = new SimulatedProcess(this.#time);
    this.#openInstances.clear();
    this.#instance.transport?.close();

    for (const request of this.#pending) this.#options.onLost(request);
    this.#pending.clear();
  }

  #startInstance(): LimiterInstance {
    const instance = new LimiterInstance(this.#options, this.#process, () => this.clockUs);
    this.#openInstances.add(instance);
    return instance;
  }

  #decide(request: SimulatedRequest): void {
    const { backend, onAnswered } = this.#options;
    // The node may be restarted before the decision arrives.
    const process = this.#process;
    const instance = this.#instance;
    const generation = this.#generation;
    const parts = listParts(this.#options.configuration, request, this.clockUs);
    const answer = (decision: Decision, decidedUs: number, endUs?: number) => {
      this.#pending.delete(request);
      onAnswered({ request, decision, node: this, generation, parts, endUs, decidedUs });
    };

    const result = backend
      ? instance.limiter.reserve(toCheckRequest(request), { ttl: backend.ttl })
      : instance.check(toCheckRequest(request));
    if (!(result instanceof Promise)) {
      answer(result, this.#time.nowUs);
      return;
    }

    result.then((decision) => {
      if (process.state === "killed") return;

      const endUs = this.#serve(request, decision, process);
      answer(decision, findStoreTimeUs(decision, instance) ?? this.#time.nowUs, endUs);
    });
  }

  /** Passes an allowed request to the backend, if there is one. Returns the time at which the backend finishes it. */
  #serve(
    request: SimulatedRequest,
    decision: Decision,
    process: SimulatedProcess,
  ): number | undefined {
    const { backend } = this.#options;
    if (backend === undefined || !decision.allowed) return undefined;

    // With a backend, every decision comes from `reserve`. After a redeployment, the new limiter settles it.
    return backend.serve(decision as Reservation, request.traffic, (settle) =>
      process.run(() => settle(this.#instance.limiter)),
    );
  }
}

/** Returns when the store made a decision that has just arrived; undefined if the node made it alone. */
function findStoreTimeUs(
  { source }: Decision,
  { connection }: LimiterInstance,
): number | undefined {
  const isFromMemory = source === "fallback" || source === "credit";
  return isFromMemory ? undefined : connection?.lastResponseSentUs();
}

/** Returns the units that a request keeps on each counter: its estimate, or its true cost if that is less. */
function listParts(
  configuration: CheckedConfiguration,
  request: SimulatedRequest,
  clockUs: number,
): Part[] {
  const { key, plan, cost } = toCheckRequest(request);
  const { used = cost } = request.traffic;
  const policies = configuration.limitsOf(key, plan, clockUs)?.policies ?? [];
  return policies.map((policy) => {
    const estimate = costOf(policy, cost);
    return { policy, key, cost: Math.min(estimate, unitsOf(policy, used) ?? estimate) };
  });
}
