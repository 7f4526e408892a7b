// Lets the first jobs of a wait queue ask the store at once, so that they do not wait for each other's round trips.
// Jobs with the same requests and costs are "equal", and may swap their answers to keep the order of the queue.
// See docs/design/waiting.md.

import { findDeniedIndex } from "../../decisions/combine.ts";
import type { CheckRequest, Cost, ScheduleOptions } from "../../limiter.ts";
import { withResolvers } from "../../platform/es2024.ts";
import { MAX_ROOM, type Room, relativeCost } from "./room.ts";
import type { WaiterAnswer } from "./waiter-answer.ts";

/** A late timer must not lower the pace, so later calls make up for this much. A fast leaky bucket tolerates 5 ms. */
const CATCH_UP_US = 2_000;

/** A job, with the arguments of its call. */
export interface QueuedJob {
  /** Lower for an older job. */
  readonly arrival: number;
  readonly requests: readonly CheckRequest[];
  /** The name of each request's queue. It covers everything in the request but its cost. */
  readonly names: readonly string[];
  readonly isList: boolean;
  readonly ttl: ScheduleOptions["ttl"];
}

/** An answer, with the times at which its call was sent and answered. */
export interface Reply {
  readonly answer: WaiterAnswer;
  readonly askedUs: number;
  readonly answeredUs: number;
}

/** A job that waits for an answer. */
interface InFlight {
  readonly job: QueuedJob;
  /** Its answer, while older jobs still wait for theirs. */
  reply: Reply | undefined;
  resolve(reply: Reply | undefined): void;
  reject(error: unknown): void;
}

/**
 * The calls in flight of one wait queue. Its first job may always ask. The next one may ask beside it if:
 *
 * - the last allowed answer had room for all of them, and
 * - the window is large enough. As in TCP (RFC 5681), each allowed answer widens it by one, and each denial halves it.
 *   Once it has overshot, it grows only by one in each round trip. So processes that compete for a few units do not
 *   all ask for the same ones.
 *
 * For example, 100 jobs arrive under a full bucket of 20. In successive round trips, 1, 1, 2, 4, 8 and 4 of them ask
 * and start. The last answer has no room left, so the first of the other 80 asks alone.
 */
export class SendWindow {
  readonly #queueName: string;
  /** In the order of the jobs' arrival. */
  readonly #inFlight: InFlight[] = [];
  /** How many jobs may ask at once. */
  #size = 0;
  /** Whether jobs that asked together were denied, as happens if other processes take the same room. */
  #hasOvershot = false;
  /** From the last answer, with the cost that it was measured in. Undefined after a denial. */
  #room: (Room & { readonly cost: Cost | undefined }) | undefined;
  /** When the last call was due, and its cost. Under a leaky bucket, the next call keeps its distance from it. */
  #lastCall: { readonly dueUs: number; readonly cost: Cost | undefined } | undefined;

  constructor(queueName: string) {
    this.#queueName = queueName;
  }

  /** Returns when a job may ask beside those in flight; Infinity if that depends on a further answer. */
  findSendTimeUs(job: QueuedJob): number {
    const room = this.#room;
    const isFull = this.#inFlight.length + 1 > this.#size;
    if (room === undefined || isFull) return Number.POSITIVE_INFINITY;

    let needed = relativeCost(this.#costOf(job), room.cost);
    for (const entry of this.#inFlight) {
      needed += relativeCost(this.#costOf(entry.job), room.cost);
    }
    return needed <= room.jobs ? this.#nextSlotUs : Number.POSITIVE_INFINITY;
  }

  /**
   * Makes the call of a job, and resolves with the job's answer. That may be the answer to an equal job's call.
   * @returns undefined if the job's own answer went to an equal job, whose call then failed. It must ask again.
   */
  ask(job: QueuedJob, nowUs: number, call: () => Promise<Reply>): Promise<Reply | undefined> {
    const isAlone = this.#inFlight.length === 0;
    const dueUs = isAlone ? nowUs : Math.max(this.#nextSlotUs, nowUs - CATCH_UP_US);
    this.#lastCall = { dueUs, cost: this.#costOf(job) };

    const { promise, resolve, reject } = withResolvers<Reply | undefined>();
    const lastOlder = this.#inFlight.findLastIndex((entry) => entry.job.arrival < job.arrival);
    this.#inFlight.splice(lastOlder + 1, 0, { job, reply: undefined, resolve, reject });

    call().then(
      (reply) => this.#assign(job, reply),
      (error) => this.#fail(job, error),
    );
    return promise;
  }

  /**
   * The store may deny one call and allow the next. To keep the order, the oldest of the equal jobs gets an allowed
   * answer, and the youngest gets a denial.
   */
  #assign(sender: QueuedJob, reply: Reply): void {
    this.#resize(sender, reply.answer);

    const equals = this.#findUnansweredEquals(sender);
    const receiver = reply.answer.allowed ? equals[0]! : equals.at(-1)!;
    receiver.reply = reply;
    this.#deliverInOrder();
  }

  /**
   * An error, such as an abort, belongs to the sender alone. But the sender may have received an equal job's answer
   * already. Then an equal job is left without one, and must ask again.
   */
  #fail(sender: QueuedJob, error: unknown): void {
    const equals = this.#findUnansweredEquals(sender);
    const entry = equals.find(({ job }) => job === sender) ?? equals.at(-1)!;
    this.#inFlight.splice(this.#inFlight.indexOf(entry), 1);

    if (entry.job === sender) {
      entry.reject(error);
    } else {
      entry.resolve(undefined);
    }
    this.#deliverInOrder();
  }

  #findUnansweredEquals(sender: QueuedJob): InFlight[] {
    return this.#inFlight.filter(({ job, reply }) => !reply && askTheSame(job, sender));
  }

  /** Answers may overtake each other in the network, so a job gets its own only after all older jobs. */
  #deliverInOrder(): void {
    while (this.#inFlight[0]?.reply !== undefined) {
      const { resolve, reply } = this.#inFlight.shift()!;
      resolve(reply);
    }
  }

  #resize(sender: QueuedJob, answer: WaiterAnswer): void {
    const index = sender.names.indexOf(this.#queueName);
    if (answer.allowed) {
      const room = answer.room?.[index];
      this.#room = room && { ...room, cost: this.#costOf(sender) };
      const growth = this.#hasOvershot ? 1 / Math.max(this.#size, 1) : 1;
      this.#size = Math.min(this.#size + growth, MAX_ROOM);
      return;
    }

    // A list may be denied by another of its keys, which says nothing about the room at this one.
    if (findDeniedIndex(answer) !== index) return;
    this.#room = undefined;
    this.#size = Math.floor(this.#size / 2);
    if (this.#inFlight.length > 1) this.#hasOvershot = true;
  }

  /** The earliest time of the next call: one gap of the leaky bucket after the last one. */
  get #nextSlotUs(): number {
    const room = this.#room;
    if (!room?.gapUs || this.#lastCall === undefined) return Number.NEGATIVE_INFINITY;
    return this.#lastCall.dueUs + room.gapUs * relativeCost(this.#lastCall.cost, room.cost);
  }

  #costOf({ requests, names }: QueuedJob): Cost | undefined {
    return requests[names.indexOf(this.#queueName)]?.cost;
  }
}

/** Whether two jobs are equal: the answer to one job's call serves the other as well. */
function askTheSame(a: QueuedJob, b: QueuedJob): boolean {
  if (a === b) return true;
  if (a.isList !== b.isList || a.ttl !== b.ttl || a.names.length !== b.names.length) return false;

  return a.names.every(
    (name, index) =>
      name === b.names[index] && isSameCost(a.requests[index]?.cost, b.requests[index]?.cost),
  );
}

function isSameCost(a: Cost = 1, b: Cost = 1): boolean {
  if (typeof a === "number" || typeof b === "number") return a === b;
  return Object.keys({ ...a, ...b }).every((unit) => a[unit] === b[unit]);
}
