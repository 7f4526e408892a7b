// One FIFO queue of jobs that wait in schedule() for the same key and limits.
//
// After a denial, only the head asks the store again. While the limits have room, the next jobs may ask beside it
// (send-window.ts). A job that cannot start within its `maxWait` leaves early (queue-outlook.ts).

import { LinkedList } from "../../../algorithms/state/linked-list.ts";
import type { Decision } from "../../../decisions/decision.ts";
import type { Clock } from "../../../ports/clock.ts";
import { CallPacer } from "./call-pacer.ts";
import type { Reply } from "./calls-in-flight.ts";
import { type Lateness, plainCostOf, QueueOutlook, type WaitingJob } from "./queue-outlook.ts";
import { SendWindow } from "./send-window.ts";

/** A job as a member of a queue, linked to its neighbours. Only the queue and its outlook write these fields. */
export interface Waiter extends WaitingJob {
  queue: WaitQueue | undefined;
  before: Waiter | undefined;
  after: Waiter | undefined;
  /** Whether it has a call in the queue's send window. */
  isAsking: boolean;
  /** Set by the queue's outlook once its turn is known to come too late, even during a call. */
  late: Lateness | undefined;
}

export class WaitQueue {
  readonly name: string;
  /** Keeps the last denial, and finds the jobs whose turn would come too late. */
  readonly outlook: QueueOutlook;
  /** Times the calls of the head. */
  readonly pacer = new CallPacer();
  /** In the order of arrival. An array would take quadratic time for a long queue. */
  readonly #waiters = new LinkedList<Waiter>();
  readonly #window: SendWindow;

  constructor(name: string) {
    this.name = name;
    this.outlook = new QueueOutlook(name);
    this.#window = new SendWindow(name);
  }

  get head(): Waiter | undefined {
    return this.#waiters.first;
  }

  hasHeadOlderThan({ arrival }: Waiter): boolean {
    return this.head !== undefined && this.head.arrival < arrival;
  }

  /** Inserts a waiter by its arrival. One that comes from another queue may be older than the last one here. */
  insert(waiter: Waiter): void {
    let older = this.#waiters.last;
    while (older !== undefined && older.arrival > waiter.arrival) {
      older = older.before;
    }
    this.#waiters.insertAfter(older, waiter);
    waiter.queue = this;

    // The forecast can only be continued at the end of the queue.
    if (waiter.after !== undefined) return;
    const verdict = this.outlook.addNewcomer(waiter, this.pacer.roundTripUs);
    if (verdict === "needs-new-denial") this.head?.sleeper.wake();
  }

  remove(waiter: Waiter): void {
    const wasHead = waiter.before === undefined;
    this.#waiters.remove(waiter);
    waiter.queue = undefined;

    this.outlook.forget(waiter);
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
    const isDenied = this.outlook.denial !== undefined;
    if (wouldOvertake || isDenied) return Number.POSITIVE_INFINITY;
    return this.#window.findSendTimeUs(waiter);
  }

  /** Makes a waiter's call through the send window, and wakes the next waiter if that may follow. */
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

  /** Lets the pacer plan the next call, after a waiter has been allowed, or has been denied and waits on. */
  recordReply(waiter: Waiter, reply: Reply): void {
    this.pacer.planNextCall(reply, plainCostOf(waiter, this.name));
  }

  /** Records the denial by this queue's key after which a waiter keeps waiting. */
  recordDenial(denied: Waiter, denial: Decision, reply: Reply): void {
    const { stepUnits, stepUs } = reply.answer;
    // The denying limit lets `stepUnits` pass every `stepUs`. If that is a single unit, as in a bucket, it sets a pace.
    if (stepUnits === 1) this.pacer.setPace(stepUs!, reply.askedUs);

    const needsNewDenial = this.outlook.recordDenial(denied, denial, reply);
    if (needsNewDenial) this.head?.sleeper.wake();
  }

  /** Returns the first waiter that has no call in flight. */
  #findNextToAsk(): Waiter | undefined {
    let waiter = this.head;
    while (waiter?.isAsking) {
      waiter = waiter.after;
    }
    return waiter;
  }
}

/** Returns a waiter that is in no queue yet. Many may wait, so the fields are listed to keep the object compact. */
export function createWaiter(job: WaitingJob): Waiter {
  return {
    arrival: job.arrival,
    requests: job.requests,
    queueNames: job.queueNames,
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

/** Returns the rest of a job's `maxWait`. */
export function timeLeftMs({ untilUs }: WaitingJob, clock: Clock): number {
  return (untilUs - clock.now()) / 1_000;
}
