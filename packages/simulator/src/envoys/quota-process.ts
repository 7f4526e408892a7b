// A simulated node of the quota service: the real QuotaNode, in a process that can crash and pause. The nodes agree on
// the Envoys' shares through a claim log, which is kept in the store.

import { type ClaimLog, type EnvoyLink, type QuotaLimit, QuotaNode } from "tidegate-envoy-quota";
import type { FaultyNode } from "../world/fault-plan.ts";
import type { Direction } from "../world/simulated-network.ts";
import { SimulatedProcess } from "../world/simulated-process.ts";
import type { SimulatedStore } from "../world/simulated-store.ts";
import { createLoop } from "../world/virtual-time.ts";
import type { EnvoyConnection } from "./simulated-envoy.ts";

/** A call to the log fails after this time: soon if the store refuses it, and otherwise at its timeout. */
const REFUSAL_MS = 1;
const TIMEOUT_MS = 1_000;

export interface QuotaProcessOptions {
  readonly index: number;
  readonly limit: QuotaLimit;
  /** The log is available if this store is. It also provides the time and the network of the simulation. */
  readonly store: SimulatedStore;
  readonly log: ClaimLog;
  /** Called for each message from or to an Envoy. */
  readonly onMessage: () => void;
}

export class QuotaProcess implements FaultyNode {
  readonly #options: QuotaProcessOptions;
  /** Number of crashes so far. */
  #generation = 0;
  #process: SimulatedProcess;
  /** Undefined while the process is down. */
  #node: QuotaNode | undefined;

  constructor(options: QuotaProcessOptions) {
    this.#options = options;
    this.#process = new SimulatedProcess(options.store.time);
    this.restart();
  }

  /** Whether it passes the health check of an Envoy. */
  get isHealthy(): boolean {
    return this.#node !== undefined && this.#process.state === "running";
  }

  get hasLogFailure(): boolean {
    return Boolean(this.#node?.failure);
  }

  /** Opens a stream for an Envoy, which gets its assignments through `receive`. The process must be healthy. */
  connect(receive: EnvoyLink["send"]): EnvoyConnection {
    const { store, limit, onMessage } = this.#options;
    const { time, network } = store;
    const process = this.#process;
    const latencyUs = Math.ceil(1_000 * network.options.latencyMs);
    const toEnvoy = (onArrival: () => void) => {
      time.at(time.nowUs + latencyUs, onArrival);
    };
    const toNode = (onArrival: () => void) => {
      time.at(time.nowUs + latencyUs, () => process.run(onArrival));
    };

    const stream = this.#node!.open({
      send(assignments) {
        const copy = new Map(assignments);
        onMessage();
        toEnvoy(() => receive(copy));
      },
      confirm(onAcknowledged) {
        const acknowledge = () => toNode(onAcknowledged);
        toEnvoy(acknowledge);
      },
    });

    return {
      get isOpen() {
        return process.state !== "killed";
      },
      report(usages) {
        const keyed = usages.map((usage) => ({
          ...usage,
          key: { id: usage.bucket, limit: () => limit },
        }));
        onMessage();
        toNode(() => stream.report(keyed));
      },
      close: () => toNode(stream.close),
    };
  }

  crash(): void {
    this.#generation += 1;
    this.#node = undefined;
    this.#process.kill();
    this.#process = new SimulatedProcess(this.#options.store.time);
  }

  restart(): void {
    const { index, store } = this.#options;
    const loop = createLoop(store.time, this.#process.run);
    this.#node = new QuotaNode({
      name: `${index}.${this.#generation}`,
      log: this.#connectToLog(this.#process),
      timer: { ...loop, now: () => store.time.nowUs / 1_000 },
    });
  }

  redeploy(): void {
    if (this.#node === undefined) return;
    this.crash();
    this.restart();
  }

  pause(): void {
    if (this.#node !== undefined) this.#process.pause();
  }

  resume(): void {
    this.#process.resume();
  }

  /** An unchanged limit has no effect. */
  reload(): void {}

  /** A quota node measures only durations, so its wall clock does not matter. */
  stepClock(): void {}

  /** Returns the log as this process reaches it: over the network, and only while the store is up. */
  #connectToLog(process: SimulatedProcess): ClaimLog {
    const { store, log } = this.#options;
    const loop = createLoop(store.time, process.run);

    return (claims, after) =>
      new Promise((resolve, reject) => {
        // Each call is set to fail, and only a response cancels that.
        const failAfterMs = store.state === "store-refuses" ? REFUSAL_MS : TIMEOUT_MS;
        const cancelFailure = loop.after(failAfterMs, () =>
          reject(new Error("the store does not answer")),
        );

        this.#sendToStore(async () => {
          const page = await log(claims, after);
          this.#transmit("response", () => {
            cancelFailure();
            process.run(() => resolve(page));
          });
        });
      });
  }

  /** Runs `execute` when the call arrives, or after the outage if the store is frozen. Any other outage drops it. */
  #sendToStore(execute: () => void): void {
    const { store } = this.#options;
    store.calls += 1;
    this.#transmit("request", () => {
      if (store.state === "up") execute();
      if (store.state === "store-freezes") store.afterOutage(execute);
    });
  }

  /** Carries a message between this node and the store, unless the network loses it. */
  #transmit(direction: Direction, onArrival: () => void): void {
    const { time, network } = this.#options.store;
    const travelUs = network.travelUs(this.#options.index, direction);
    if (travelUs !== undefined) time.at(time.nowUs + travelUs, onArrival);
  }
}
