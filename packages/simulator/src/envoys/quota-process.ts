// A simulated node of the quota service: the real QuotaNode, in a process that can crash and pause.

import { type ClaimLog, type EnvoyLink, type QuotaLimit, QuotaNode } from "tidegate-envoy-quota";
import type { SimulatedStore } from "../world/simulated-store.ts";
import { createLoop } from "../world/virtual-time.ts";
import type { EnvoyConnection } from "./simulated-envoy.ts";

export interface QuotaProcessOptions {
  readonly index: number;
  readonly limit: QuotaLimit;
  /** The log is available if this store is. */
  readonly store: SimulatedStore;
  readonly log: ClaimLog;
  /** Counts a message from or to an Envoy. */
  readonly sent: () => void;
}

const TIMEOUT_MS = 1_000;

export class QuotaProcess {
  /** Undefined while the process is down. */
  node: QuotaNode | undefined;
  readonly #options: QuotaProcessOptions;
  #generation = 0;
  #paused: (() => void)[] | undefined;

  constructor(options: QuotaProcessOptions) {
    this.#options = options;
    this.restart();
  }

  get isHealthy(): boolean {
    return this.node !== undefined && this.#paused === undefined;
  }

  /** Opens a stream for an Envoy that gets its assignments through `receive`. */
  connect(receive: EnvoyLink["send"]): EnvoyConnection {
    const { store, limit, sent } = this.#options;
    const { time, network } = store;
    const generation = this.#generation;
    const latencyUs = Math.ceil(1_000 * network.options.latencyMs);
    const toEnvoy = (work: () => void) => void time.at(time.nowUs + latencyUs, work);
    const toNode = (work: () => void) => toEnvoy(() => this.#run(generation, work));
    const isOpen = () => generation === this.#generation;
    const stream = this.node!.open({
      send(assignments) {
        const copy = new Map(assignments);
        sent();
        toEnvoy(() => receive(copy));
      },
      confirm: (received) => toEnvoy(() => toNode(received)),
    });
    return {
      get isOpen() {
        return isOpen();
      },
      report(usages) {
        sent();
        toNode(() =>
          stream.report(
            usages.map((usage) => ({ ...usage, key: { id: usage.bucket, limit: () => limit } })),
          ),
        );
      },
      close: () => toNode(stream.close),
    };
  }

  crash(): void {
    this.#generation += 1;
    this.node = undefined;
    this.#paused = undefined;
  }

  restart(): void {
    const { index, store } = this.#options;
    const generation = this.#generation;
    const loop = createLoop(store.time, (work) => this.#run(generation, work));
    const log: ClaimLog = (text, after) =>
      new Promise((resolve, reject) => {
        const fail = () => reject(new Error("the store does not answer"));
        const cancel = loop.after(store.state === "store-refuses" ? 1 : TIMEOUT_MS, fail);
        const execute = async () => {
          const page = await this.#options.log(text, after);
          this.#travel("answers", () => {
            cancel();
            this.#run(generation, () => resolve(page));
          });
        };
        store.calls += 1;
        this.#travel("questions", () => {
          if (store.state === "answers") void execute();
          if (store.state === "store-freezes") store.whenBack(() => void execute());
        });
      });
    const timer = { ...loop, now: () => store.time.nowUs / 1_000 };
    this.node = new QuotaNode({ name: `${index}.${generation}`, log, timer });
  }

  redeploy(): void {
    if (this.node === undefined) return;
    this.crash();
    this.restart();
  }

  pause(): void {
    if (this.node !== undefined) this.#paused ??= [];
  }

  resume(): void {
    const { time } = this.#options.store;
    for (const work of this.#paused ?? []) time.at(time.nowUs, work);
    this.#paused = undefined;
  }

  /** An unchanged limit has no effect. */
  reload(): void {}

  /** A node measures only durations. */
  step(): void {}

  #travel(direction: "questions" | "answers", arrive: () => void): void {
    const { time, network } = this.#options.store;
    const travelUs = network.travelUs(this.#options.index, direction);
    if (travelUs !== undefined) time.at(time.nowUs + travelUs, arrive);
  }

  #run(generation: number, work: () => void): void {
    if (generation !== this.#generation) return;
    if (this.#paused === undefined) work();
    else this.#paused.push(() => this.#run(generation, work));
  }
}
