// Timers that outlast the response of a Worker, for leases. See docs/design/databases.md.

import type { SteadyClock } from "../../ports/clock.ts";
import type { PolicyStore } from "../../ports/store.ts";
import type { Timer } from "../../ports/timer.ts";
import { systemTimer } from "../../runtime/system.ts";

/** A timer that is this late has ended with its request. */
const OVERDUE_US = 100_000;
/** Longer than any call with its retries. */
const AWAKE_MS = 5_000;

export class WorkerTimer implements Timer {
  readonly #timer: Timer;
  readonly #clock: SteadyClock;
  readonly #waitUntil: (work: Promise<unknown>) => void;
  readonly #pending = new Set<{ readonly dueAt: number; readonly work: () => void }>();

  constructor(timer: Timer, clock: SteadyClock, waitUntil: (work: Promise<unknown>) => void) {
    this.#timer = timer;
    this.#clock = clock;
    this.#waitUntil = waitUntil;
  }

  after(delayMs: number, work: () => void): () => void {
    const task = { dueAt: this.#clock.steady() + 1_000 * delayMs, work };
    this.#pending.add(task);
    const due = new Promise<void>((resolve) => this.#timer.after(delayMs, resolve));
    this.#waitUntil(due.then(() => this.#pending.delete(task) && work()));
    // The real timer stays: another request cannot clear it.
    return () => void this.#pending.delete(task);
  }

  /** Makes each call of a store run the overdue timers first. */
  drive(store: PolicyStore, waitsForOthers: boolean): PolicyStore {
    for (const name of ["decide", "decideNow", "takeNow", "run"] as const) {
      const method = store[name].bind(store) as (...args: unknown[]) => unknown;
      Reflect.set(store, name, (...args: unknown[]) => {
        this.#runOverdue();
        const answer = method(...args);
        if (!(waitsForOthers && answer instanceof Promise)) return answer;
        // A request that waits for the lease of another has no I/O. Without a timer, it would be ended as hung.
        const cancel = systemTimer.after(AWAKE_MS, () => undefined);
        return new Promise((resolve, reject) => answer.then(resolve, reject)).finally(cancel);
      });
    }
    return store;
  }

  #runOverdue(): void {
    const limit = this.#clock.steady() - OVERDUE_US;
    for (const task of this.#pending)
      if (task.dueAt < limit && this.#pending.delete(task)) task.work();
  }
}
