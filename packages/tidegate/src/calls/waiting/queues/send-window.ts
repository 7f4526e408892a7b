// Lets the first jobs of a wait queue ask the store at once, so that they do not wait for each other's round trips.
// The first job may always ask. The next one may ask beside it if:
//
// - the last allowed answer had room for all of them,
// - under a leaky bucket, one gap has passed since the last call, and
// - the window is large enough. As in TCP (RFC 5681), each allowed answer widens it by one, and each denial halves it.
//   Once it has overshot, it grows only by one in each round trip. So processes that compete for a few units do not
//   all ask for the same ones.
//
// For example, 100 jobs arrive under a full bucket of 20. In successive round trips, 1, 1, 2, 4, 8 and 4 of them ask
// and start. The last answer has no room left, so the first of the other 80 asks alone. See docs/design/calls.md.

import { findDeniedIndex } from "../../../decisions/combine.ts";
import type { Cost } from "../../../limiter.ts";
import { MAX_ROOM, type Room, relativeCost } from "../../reservations/waiters/room.ts";
import type { WaiterAnswer } from "../../reservations/waiters/waiter-answer.ts";
import { CallsInFlight, type QueuedJob, type Reply } from "./calls-in-flight.ts";

/**
 * If a timer fires up to this much late, the next gap counts from when the call was due, so that the pace holds. A fast
 * leaky bucket accepts calls up to 5 ms early.
 */
const CATCH_UP_US = 2_000;

/** Two send times that are no instants. */
const AT_ONCE = Number.NEGATIVE_INFINITY;
const AFTER_NEXT_ANSWER = Number.POSITIVE_INFINITY;

export class SendWindow {
  readonly #queueName: string;
  readonly #inFlight = new CallsInFlight();
  /** How many jobs may ask at once; the first may ask even at 0. It has a fraction while it grows slowly. */
  #maxInFlight = 0;
  /** Whether jobs that asked together were ever denied, as happens if other processes take the same room. */
  #hasOvershot = false;
  /** How many more jobs fit after the last answer, with the cost of such a job. Undefined after a denial. */
  #room: (Room & { readonly cost: Cost | undefined }) | undefined;
  /** When the last call was due, and its cost. Under a leaky bucket, the next call keeps its distance from it. */
  #lastCall: { readonly dueUs: number; readonly cost: Cost | undefined } | undefined;

  constructor(queueName: string) {
    this.#queueName = queueName;
  }

  /** Returns when a job may ask beside those in flight; Infinity if that depends on a further answer. */
  findSendTimeUs(job: QueuedJob): number {
    const room = this.#room;
    const isFull = this.#inFlight.size + 1 > this.#maxInFlight;
    if (room === undefined || isFull) return AFTER_NEXT_ANSWER;

    // The room is counted in jobs with the cost of the last allowed one. A larger job counts as several.
    let needed = relativeCost(this.#costOf(job), room.cost);
    for (const other of this.#inFlight.jobs) {
      needed += relativeCost(this.#costOf(other), room.cost);
    }
    return needed <= room.jobs ? this.#nextSlotUs : AFTER_NEXT_ANSWER;
  }

  /** Makes the call of a job. Resolves with its reply, or with undefined if it must ask again; see CallsInFlight. */
  ask(job: QueuedJob, nowUs: number, call: () => Promise<Reply>): Promise<Reply | undefined> {
    const isAlone = this.#inFlight.size === 0;
    const dueUs = isAlone ? nowUs : Math.max(this.#nextSlotUs, nowUs - CATCH_UP_US);
    this.#lastCall = { dueUs, cost: this.#costOf(job) };

    const result = this.#inFlight.add(job);
    call().then(
      (reply) => {
        this.#resize(job, reply.answer);
        this.#inFlight.answer(job, reply);
      },
      (error) => this.#inFlight.fail(job, error),
    );
    return result;
  }

  #resize(sender: QueuedJob, answer: WaiterAnswer): void {
    const index = sender.queueNames.indexOf(this.#queueName);
    if (answer.allowed) {
      this.#widen(answer.room?.[index], this.#costOf(sender));
      return;
    }

    // A list may be denied by another of its keys, which says nothing about the room at this one.
    if (findDeniedIndex(answer) === index) this.#halve();
  }

  #widen(room: Room | undefined, cost: Cost | undefined): void {
    this.#room = room && { ...room, cost };
    const growth = this.#hasOvershot ? 1 / Math.max(this.#maxInFlight, 1) : 1;
    this.#maxInFlight = Math.min(this.#maxInFlight + growth, MAX_ROOM);
  }

  #halve(): void {
    this.#room = undefined;
    this.#maxInFlight = Math.floor(this.#maxInFlight / 2);
    if (this.#inFlight.size > 1) this.#hasOvershot = true;
  }

  /** The earliest time of the next call: one gap of the leaky bucket after the last one. */
  get #nextSlotUs(): number {
    const room = this.#room;
    if (!room?.gapUs || this.#lastCall === undefined) return AT_ONCE;
    return this.#lastCall.dueUs + room.gapUs * relativeCost(this.#lastCall.cost, room.cost);
  }

  #costOf({ requests, queueNames }: QueuedJob): Cost | undefined {
    return requests[queueNames.indexOf(this.#queueName)]?.cost;
  }
}
