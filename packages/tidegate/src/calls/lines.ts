// The requests of this process that wait in schedule(). Each stands in the line of one of its keys: the last one that
// denied it. Only the first of a line asks the limiter, so a key that is exhausted holds up no other key.

import type { Decision } from "../decision.ts";
import type { Timer } from "../ports/timer.ts";

export interface Line {
  readonly name: string;
  /** In the order of their arrival. */
  readonly waiters: Waiter[];
  /** Why the first one waits; undefined while it asks the limiter. */
  denial: Decision | undefined;
  /** Waiters whose time is over. They still get their turn unless the line must wait. */
  readonly overdue: Waiter[];
}

export class Waiter {
  /** The names of its keys, by request. */
  readonly names: readonly string[];
  readonly arrival: number;
  line: Line | undefined;
  /** Whether `wake` was called since the last pause. */
  isWoken = false;
  #resume: (() => void) | undefined;

  constructor(names: readonly string[], arrival: number) {
    this.names = names;
    this.arrival = arrival;
  }

  readonly wake = (): void => {
    this.isWoken = true;
    this.#resume?.();
  };

  /** Waits for `wake`, but no longer than `ms`. */
  async pause(timer: Timer, ms?: number): Promise<void> {
    if (!this.isWoken) {
      const { promise, resolve } = Promise.withResolvers<void>();
      this.#resume = resolve;
      const cancel = ms === undefined ? undefined : timer.after(ms, resolve);
      await promise;
      cancel?.();
    }
    this.isWoken = false;
  }
}

export class Lines {
  readonly #lines = new Map<string, Line>();
  /** Number of waiters in all lines. */
  size = 0;

  /** Returns the line of one of the waiter's keys, if it has a waiter that came earlier. */
  ahead({ names, arrival }: Waiter): Line | undefined {
    const lines = names.map((name) => this.#lines.get(name));
    return lines.find((line) => line !== undefined && line.waiters[0]!.arrival < arrival);
  }

  /** Moves a waiter to its place in a line. */
  join(waiter: Waiter, name: string): Line {
    if (waiter.line?.name === name) return waiter.line;
    this.leave(waiter);
    const line = this.#lines.get(name) ?? { name, waiters: [], denial: undefined, overdue: [] };
    const place = line.waiters.findLastIndex(({ arrival }) => arrival < waiter.arrival) + 1;
    line.waiters.splice(place, 0, waiter);
    this.#lines.set(name, line);
    this.size += 1;
    waiter.line = line;
    return line;
  }

  leave(waiter: Waiter): void {
    const { line } = waiter;
    if (line === undefined) return;
    const place = line.waiters.indexOf(waiter);
    line.waiters.splice(place, 1);
    waiter.line = undefined;
    this.size -= 1;
    if (line.waiters.length === 0) this.#lines.delete(line.name);
    else if (place === 0) line.waiters[0]!.wake();
  }

  /** Notes that a line must wait, which ends the wait of those that are overdue. */
  stall(line: Line, denial: Decision): void {
    line.denial = denial;
    for (const waiter of line.overdue.splice(0)) waiter.wake();
  }

  /** Lets the first of a line ask again; without a name, of all lines. */
  wake(name?: string): void {
    for (const line of name === undefined ? this.#lines.values() : [this.#lines.get(name)])
      line?.waiters[0]?.wake();
  }
}
