// Virtual time: a queue of events. The clock jumps from one event to the next, so that waiting takes no real time, and
// every run has the same order of events. Simulated timers, event loops and networks use it.

import type { Scheduler, Timer } from "tidegate/internal";
import { settled } from "../runtime/settled.ts";

interface Event {
  atUs: number;
  /** Breaks ties between events of the same time. */
  readonly order: number;
  readonly callback: () => void;
  cancelled: boolean;
}

/** A virtual clock with an event queue. Events of the same time run in the order in which they were added. */
export class VirtualTime {
  nowUs: number;
  readonly #events = new EventHeap();
  #order = 0;

  constructor(startUs: number) {
    this.nowUs = startUs;
  }

  /** Schedules `callback` for a time, or for now if that has passed. Returns a function that cancels it. */
  at(atUs: number, callback: () => void): () => void {
    const event = {
      atUs: Math.max(atUs, this.nowUs),
      order: this.#order,
      callback,
      cancelled: false,
    };
    this.#order += 1;
    this.#events.push(event);
    return () => {
      event.cancelled = true;
    };
  }

  /** Time of the next event; Infinity if there is none. */
  get nextUs(): number {
    return this.#events.peek()?.atUs ?? Number.POSITIVE_INFINITY;
  }

  /** Runs all events up to and including `endUs`, then sets the clock to it. Promises settle after each event. */
  async runUntil(endUs: number): Promise<void> {
    // Settle promises that were started outside of an event first.
    await settled();
    while (this.nextUs <= endUs) {
      const event = this.#events.pop();
      if (event.cancelled) continue;
      this.nowUs = event.atUs;
      event.callback();
      await settled();
    }
    this.nowUs = Math.max(this.nowUs, endUs);
  }

  /** Sets the clock forward, and delays the events before that time by as much. */
  suspendUntil(endUs: number): void {
    for (const event of this.#events.drain()) {
      if (event.atUs < endUs) event.atUs += endUs - this.nowUs;
      if (!event.cancelled) this.#events.push(event);
    }
    this.nowUs = endUs;
  }
}

/** A binary min-heap of events, by time and then by order. The children of index i are at 2i + 1 and 2i + 2. */
class EventHeap {
  readonly #events: Event[] = [];

  peek(): Event | undefined {
    return this.#events[0];
  }

  push(event: Event): void {
    const events = this.#events;
    let index = events.length;
    while (index > 0) {
      const parent = (index - 1) >> 1;
      if (!isBefore(event, events[parent]!)) break;
      events[index] = events[parent]!;
      index = parent;
    }
    events[index] = event;
  }

  /** Removes the earliest event. The heap must not be empty. */
  pop(): Event {
    const events = this.#events;
    const first = events[0]!;
    const last = events.pop()!;
    const { length } = events;
    if (length === 0) return first;

    // Move the last event down from the root, until no child is earlier.
    let index = 0;
    for (let child = 1; child < length; child = 2 * index + 1) {
      if (child + 1 < length && isBefore(events[child + 1]!, events[child]!)) child += 1;
      if (!isBefore(events[child]!, last)) break;
      events[index] = events[child]!;
      index = child;
    }
    events[index] = last;
    return first;
  }

  /** Removes all events, and returns them in no particular order. */
  drain(): Event[] {
    return this.#events.splice(0);
  }
}

function isBefore(a: Event, b: Event): boolean {
  return a.atUs < b.atUs || (a.atUs === b.atUs && a.order < b.order);
}

/**
 * Creates the timer and the scheduler of a simulated process.
 * @param run runs the callbacks: later if the process is paused, never if it has crashed.
 */
export function createLoop(
  time: VirtualTime,
  run: (callback: () => void) => void,
): Timer & Scheduler {
  return {
    after: (delayMs, callback) => {
      let isCancelled = false;
      // A callback that is due during a pause can still be cancelled before the pause ends.
      const unlessCancelled = () => {
        if (!isCancelled) callback();
      };
      const cancel = time.at(time.nowUs + Math.ceil(delayMs * 1_000), () => run(unlessCancelled));
      return () => {
        isCancelled = true;
        cancel();
      };
    },
    afterTick: (callback) => {
      time.at(time.nowUs, () => run(callback));
    },
  };
}
