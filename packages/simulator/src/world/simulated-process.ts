// An operating system process, as far as faults need it: it runs callbacks, and it can be paused or killed.

import type { VirtualTime } from "./virtual-time.ts";

type ProcessState =
  | { readonly name: "running" }
  | { readonly name: "paused"; readonly backlog: (() => void)[] }
  | { readonly name: "killed" };

export class SimulatedProcess {
  readonly #time: VirtualTime;
  #state: ProcessState = { name: "running" };

  constructor(time: VirtualTime) {
    this.#time = time;
  }

  get state(): ProcessState["name"] {
    return this.#state.name;
  }

  /** Runs a callback at once. A paused process runs it after the pause, and a killed one never does. */
  readonly run = (callback: () => void): void => {
    if (this.#state.name === "running") callback();
    else if (this.#state.name === "paused") this.#state.backlog.push(callback);
  };

  pause(): void {
    if (this.#state.name === "running") this.#state = { name: "paused", backlog: [] };
  }

  resume(): void {
    if (this.#state.name !== "paused") return;

    const { backlog } = this.#state;
    this.#state = { name: "running" };
    // Each callback becomes an event, so that promises settle between them.
    for (const callback of backlog) {
      this.#time.at(this.#time.nowUs, () => this.run(callback));
    }
  }

  kill(): void {
    this.#state = { name: "killed" };
  }
}
