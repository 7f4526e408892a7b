// One FIFO queue of jobs that wait in schedule() for the same key and limits.
//
// After a denial, only the head asks the store again. While the limits have room, the next jobs may ask beside it
// (send-window.ts). The head's denial also shows when the others can start at best (forecast.ts). A job whose turn lies
// beyond its `maxWait` is marked as late and woken, so that it gives up at once.

import { LinkedList } from "../../algorithms/state/linked-list.ts";
import type { Decision } from "../../decisions/decision.ts";
import { CallPacer } from "./call-pacer.ts";
import { Forecast, type Step } from "./forecast.ts";
import { type QueuedJob, type Reply, SendWindow } from "./send-window.ts";
import type { Sleeper } from "./sleeper.ts";

/** A forecast visits every waiter. To bound that work, the next one is delayed by this much for each of them. */
const FORECAST_PAUSE_US = 100;

/** A job with the time that it may wait. */
export interface WaitingJob extends QueuedJob {
  /** The start and the end of its `maxWait`. */
  readonly sinceUs: number;
  readonly untilUs: number;
  readonly sleeper: Sleeper;
}

/** A job as a member of a queue. Only WaitQueue writes these fields. */
export interface Waiter extends WaitingJob {
  queue: WaitQueue | undefined;
  before: Waiter | undefined;
  after: Waiter | undefined;
  /** Whether it has a call in the queue's send window. */
  isAsking: boolean;
  /** Set once its turn is known to come too late, even during a call: the queue's denial, and its earliest start. */
  late: { readonly denial: Decision; readonly turnUs: number } | undefined;
}

export class WaitQueue {
  readonly name: string;
  /** In the order of arrival. An array would take quadratic time for a long queue. */
  readonly #waiters = new LinkedList<Waiter>();
  readonly #window: SendWindow;
  readonly #pacer = new CallPacer();
  #denial: Decision | undefined;
  /** Follows from the denial, and is valid only with it. */
  #forecast: Forecast | undefined;
  #nextForecastUs = 0;

  constructor(name: string) {
    this.name = name;
    this.#window = new SendWindow(name);
  }

  get head(): Waiter | undefined {
    return this.#waiters.first;
  }

  /** The last denial; undefined once a waiter asks again. */
  get denial(): Decision | undefined {
    return this.#denial;
  }

  hasHeadOlderThan({ arrival }: Waiter): boolean {
    return this.head !== undefined && this.head.arrival < arrival;
  }

  /** Inserts a waiter by its arrival. One that comes from another queue may be older than the last one here. */
  insert(waiter: Waiter): void {
    let before = this.#waiters.last;
    while (before !== undefined && before.arrival > waiter.arrival) {
      before = before.before;
    }
    this.#waiters.insertAfter(before, waiter);
    waiter.queue = this;

    // The forecast can only be continued at the end of the queue.
    if (waiter.after === undefined) this.#forecastNewcomer(waiter);
  }

  remove(waiter: Waiter): void {
    const wasHead = waiter.before === undefined;
    this.#waiters.remove(waiter);
    waiter.queue = undefined;

    // The forecast has counted the units of every waiter but the late ones, so it is out of date now.
    if (!waiter.late) this.#forecast = undefined;
    if (wasHead) this.#findNextToAsk()?.sleeper.wake();
  }

  /** Lets the head ask again, because the limits may have more room now. */
  wake(): void {
    this.head?.sleeper.wake();

    // A call in flight may still bring a denial from before the change. Its job must not sleep on that.
    for (let waiter = this.head?.after; waiter?.isAsking; waiter = waiter.after) {
      waiter.sleeper.wake();
    }
  }

  /** Returns when a waiter may ask beside the older ones; Infinity if it must wait to be woken. */
  findSendTimeUs(waiter: Waiter): number {
    const next = this.#findNextToAsk();
    const wouldOvertake = next !== undefined && next.arrival < waiter.arrival;
    if (wouldOvertake || this.#denial !== undefined) return Number.POSITIVE_INFINITY;
    return this.#window.findSendTimeUs(waiter);
  }

  /** Makes a waiter's call, as SendWindow.ask(), and lets the next waiter follow if there is room. */
  beginCall(waiter: Waiter, nowUs: number, call: () => Promise<Reply>): Promise<Reply | undefined> {
    waiter.isAsking = true;
    const reply = this.#window.ask(waiter, nowUs, call);

    const next = this.#findNextToAsk();
    if (next !== undefined && this.findSendTimeUs(next) < Number.POSITIVE_INFINITY) {
      next.sleeper.wake();
    }
    return reply;
  }

  endCall(waiter: Waiter): void {
    waiter.isAsking = false;
  }

  /** See CallPacer.planNextCall(). */
  planNextCall(waiter: Waiter, reply: Reply): number {
    return this.#pacer.planNextCall(reply, this.#costOf(waiter));
  }

  /** See CallPacer.holdBackMs(). */
  holdBackMs(nowUs: number): number {
    return this.#pacer.holdBackMs(nowUs);
  }

  /** Records the denial after which a waiter keeps waiting, and forecasts the turns of the waiters behind it. */
  recordDenial(denied: Waiter, denial: Decision, step: Step, askedUs: number): void {
    this.#denial = denial;
    this.#forecast = undefined;
    if (step.stepUnits === 1) this.#pacer.setPace(step.stepUs!, askedUs);

    // Held units and permits may come back at any time, so they allow no forecast.
    const dueUs = askedUs + 1_000 * denial.retryAfterMs!;
    if (denial.onlyHeld || dueUs < this.#nextForecastUs) return;

    const cost = this.#costOf(denied);
    this.#forecast = new Forecast({ dueUs, cost }, step);
    this.#forecast.add(denied, cost);

    this.#nextForecastUs = askedUs;
    for (let waiter = denied.after; waiter; waiter = waiter.after) {
      const late = this.#addToForecast(waiter);
      if (late !== undefined) markLate(waiter, late);
      this.#nextForecastUs += FORECAST_PAUSE_US;
    }
  }

  clearDenial(): void {
    this.#denial = undefined;
  }

  /** Passes a denial that ends a wait on to the equal jobs right behind. Otherwise each would ask for it in turn. */
  shareDenial(denied: Waiter, denial: Decision, askedUs: number): void {
    if (denial.onlyHeld || denial.retryAfterMs === null || denial.parts) return;

    const turnUs = askedUs + 1_000 * denial.retryAfterMs;
    for (let waiter = denied.after; waiter && waiter.untilUs < turnUs; waiter = waiter.after) {
      if (termsOf(waiter) !== termsOf(denied)) return;
      markLate(waiter, { denial, turnUs });
    }
  }

  #forecastNewcomer(waiter: Waiter): void {
    const late = this.#addToForecast(waiter);
    if (late === undefined) return;

    // A reset, a refund or a raised limit may have come since the forecast. If a new one is due, and the newcomer can
    // wait for a round trip, let the head ask again.
    const maxWaitUs = waiter.untilUs - waiter.sinceUs;
    if (waiter.sinceUs >= this.#nextForecastUs && maxWaitUs > this.#pacer.roundTripUs) {
      this.head?.sleeper.wake();
    } else {
      markLate(waiter, late);
    }
  }

  /** Continues the forecast, if there is one. Returns a result only if it finds that the waiter is late. */
  #addToForecast(waiter: Waiter): Waiter["late"] {
    if (!this.#denial || !this.#forecast || waiter.late) return undefined;

    const turnUs = this.#forecast.add(waiter, this.#costOf(waiter));
    return turnUs <= waiter.untilUs ? undefined : { denial: this.#denial, turnUs };
  }

  /** Returns the first waiter that has no call in flight. */
  #findNextToAsk(): Waiter | undefined {
    let waiter = this.head;
    while (waiter?.isAsking) {
      waiter = waiter.after;
    }
    return waiter;
  }

  /** Returns the waiter's cost for the limits without a unit. A placeholder (kept-positions.ts) has no request. */
  #costOf({ requests, names }: Waiter): number {
    const request = requests[names.indexOf(this.name)];
    if (request === undefined) return 0;
    return typeof request.cost === "number" ? request.cost : 1;
  }
}

/** Returns a waiter that is in no queue yet. Many may wait, so the fields are listed to keep the object compact. */
export function createWaiter(job: WaitingJob): Waiter {
  return {
    arrival: job.arrival,
    requests: job.requests,
    names: job.names,
    isList: job.isList,
    ttl: job.ttl,
    sinceUs: job.sinceUs,
    untilUs: job.untilUs,
    sleeper: job.sleeper,
    queue: undefined,
    before: undefined,
    after: undefined,
    isAsking: false,
    late: undefined,
  };
}

function markLate(waiter: Waiter, late: Waiter["late"]): void {
  waiter.late = late;
  waiter.sleeper.wake();
}

function termsOf({ requests }: Waiter): string {
  return JSON.stringify(requests.map(({ cost, plan, limits }) => [cost, plan, limits]));
}
