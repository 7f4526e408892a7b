// One call to a store, from its start until its caller has an answer.
//
//   waiting ── its turn in the queue ──► sent ── the store answers ──► over
//      │ ▲                               │ │                            ▲
//      │ └─── the store postpones it ────┘ │                            │
//      └───────────────────────────────────┴──────── giveUp() ──────────┘
//
// A call that gives up is answered by the fallback of its kind. Its Cohort, the calls that began together with it, has
// the timer and decides when to give up. The store's answer may still arrive after that, and is then "late".

import {
  ARRIVED_LATE,
  isUnavailable,
  KeyUnavailableError,
  OVERLOADED,
  OVERLOADED_AFTER_SENDING,
  POSTPONED,
  wasNotRun,
} from "../../../errors.ts";
import type { Awaitable, Thenable } from "../../../ports/awaitable.ts";
import type { Cohort } from "./cohort.ts";
import type { Timeout } from "./timeout.ts";
import type { Position } from "./waiting-calls.ts";

/** Handles the results of one kind of call, such as checks. One object serves them all, so a call needs no closures. */
export interface CallKind<Request, Answer> {
  /**
   * Returns an answer in place of the store's, or throws. The error is OVERLOADED if the store was only too busy.
   * @param mayRun whether the store may have run the call, or may still do so.
   */
  fallback(request: Request, error: Error, mayRun: boolean): Answer;
  /** Called if the answer arrives in time. `sentAt` is in microseconds. */
  arrived?(request: Request, answer: Answer, sentAt: number): void;
  /** Called if the answer arrives after the fallback's. */
  late?(request: Request, answer: Answer, sentAt: number): void;
  /** Called if an error arrives after the fallback's answer, and shows that the store has not run the call. */
  neverRan?(request: Request): void;
  /** Whether the fallback has allowed the request uncounted. If the store drops the call, it is sent again. */
  isUncounted?(request: Request, answer: Answer): boolean;
}

/** How a call has ended. "dropped" is any end that shows nothing about the store's health, as from a cache. */
export type CallEnd = "answered" | "failed" | "dropped";

export type CallState = "waiting" | "sent" | "over";

export type AnyCall = PendingCall<unknown, unknown>;

/** The queue that sends a call. */
export interface CallSender {
  ended(call: AnyCall, end: CallEnd, stateBefore: CallState): void;
  /** Called if the store hands a call back without having run it, as on a locked row. */
  postponed(call: AnyCall): void;
  /** Sends a call that is over again. Its answer will be late. */
  resend(call: AnyCall): void;
}

export class PendingCall<Request, Answer> {
  readonly kind: CallKind<Request, Answer>;
  readonly request: Request;
  /** The call's work for the store, as a number of plain checks. */
  readonly weight: number;
  /** The store's answer, or that of the fallback. */
  readonly answer: Promise<Answer>;
  readonly cohort: Cohort;

  // Three parts of the queue keep their data here, which saves an object for each waiting call.
  /** Its place in line while it waits. Only WaitingCalls uses it. */
  position: Position<AnyCall> | undefined;
  /** The memory that is counted for it. Only QueueBudget uses it. */
  heapBytes = 0;
  /** The weight of the calls that were sent before it, for SendWindow. */
  sentBefore = 0;

  readonly #sender: CallSender | undefined;
  readonly #indexInCohort: number;
  #state: CallState = "waiting";
  #sentAt: number;
  /** Whether only the store can count the request, and the call has not been sent again yet. */
  #needsResend = false;
  #resolveAnswer!: (answer: unknown) => void;
  #rejectAnswer!: (error: unknown) => void;

  /** Only a queue passes the last three arguments. They are positional for speed, since each check creates a call. */
  constructor(
    timeout: Timeout,
    kind: CallKind<Request, Answer>,
    request: Request,
    sender?: CallSender,
    weight = 0,
    maxQueueMs?: number,
  ) {
    this.kind = kind;
    this.request = request;
    this.weight = weight;
    this.#sender = sender;

    // withResolvers() would be slower.
    this.answer = new Promise((resolve, reject) => {
      this.#resolveAnswer = resolve as (answer: unknown) => void;
      this.#rejectAnswer = reject;
    });

    this.cohort = timeout.openCohort(maxQueueMs);
    this.#indexInCohort = this.cohort.add(this);
    this.#sentAt = this.cohort.startedAt;
  }

  /** In microseconds. If the call did not have to wait, this is the start of its cohort. */
  get sentAt(): number {
    return this.#sentAt;
  }

  /** Whether the call is waiting in the queue, or has lost time there. */
  get hasQueued(): boolean {
    const wasSentAtOnce = this.#state === "sent" && this.#sentAt === this.cohort.startedAt;
    return !wasSentAtOnce;
  }

  /** Whether the call is waiting beyond its timeout. */
  get isOverdue(): boolean {
    return this.cohort.isOverdue;
  }

  markSentAtOnce(): void {
    this.#state = "sent";
  }

  markSentAfterWait(now: number): void {
    this.#state = "sent";
    this.#sentAt = now;
    this.cohort.beginAttempt();
  }

  /** Waits for the store's result, and returns `this.answer`. */
  wait(result: Awaitable<Answer>): Promise<Answer> {
    const pending: Thenable<Answer> = isThenable(result) ? result : Promise.resolve(result);
    pending.then(
      (answer) => this.#receiveAnswer(answer),
      (error) => this.receiveError(error),
    );
    return this.answer;
  }

  #receiveAnswer(answer: Answer): void {
    if (this.#state === "over") {
      this.cohort.recordLateAnswer(this.#sentAt);
      this.kind.late?.(this.request, answer, this.#sentAt);
      return;
    }

    this.#endAsAnswered();
    this.kind.arrived?.(this.request, answer, this.#sentAt);
    this.#resolveAnswer(answer);
  }

  /** Handles an error of the store. After POSTPONED, ARRIVED_LATE or OVERLOADED, it is up, but has not run the call. */
  receiveError(error: unknown): void {
    if (error === OVERLOADED_AFTER_SENDING) {
      this.giveUp(OVERLOADED, true);
      return;
    }

    // Without a queue, nothing could send a postponed call again.
    const isPostponed =
      (error === POSTPONED || error === ARRIVED_LATE) && this.#sender !== undefined;
    const mayRun = error !== POSTPONED && error !== OVERLOADED && !wasNotRun(error);

    if (error === ARRIVED_LATE && this.#needsResend) {
      this.#needsResend = false;
      this.#sender?.resend(this);
    } else if (this.#state === "over") {
      const isOutage = isUnavailable(error) && !isPostponed && error !== OVERLOADED;
      if (isOutage) this.cohort.recordLateError(error);
      if (!mayRun) this.kind.neverRan?.(this.request);
    } else if (isPostponed) {
      this.#state = "waiting";
      this.#sender.postponed(this);
    } else if (isUnavailable(error)) {
      this.giveUp(error, mayRun);
    } else {
      // Any other error, such as that of an invalid request, is an answer of a healthy store.
      this.#endAsAnswered();
      this.#rejectAnswer(error);
    }
  }

  /** Ends a waiting call that no longer needs the store. */
  answerFromMemory(answer: Answer): void {
    this.#end("dropped");
    this.#resolveAnswer(answer);
  }

  /** Answers with the fallback, unless the call is over. */
  giveUp(error: Error, mayRun = this.#state === "sent"): void {
    if (this.#state === "over") return;
    this.#endWithError(error);

    try {
      const answer = this.kind.fallback(this.request, error, mayRun);
      this.#needsResend = this.kind.isUncounted?.(this.request, answer) ?? false;
      this.#resolveAnswer(answer);
    } catch (failure) {
      this.#rejectAnswer(failure);
    }
  }

  #endAsAnswered(): void {
    this.#end("answered");
    this.cohort.countSuccess(this.#sentAt);
  }

  #endWithError(error: Error): void {
    this.cohort.recordError(error);

    // Neither overload nor a single damaged or locked key must open the circuit.
    if (error === OVERLOADED || error instanceof KeyUnavailableError) {
      this.#end("dropped");
    } else {
      this.#end("failed");
      this.cohort.countFailure(error);
    }
  }

  #end(end: CallEnd): void {
    const stateBefore = this.#state;
    this.#state = "over";
    this.cohort.remove(this.#indexInCohort);
    this.#sender?.ended(this, end, stateBefore);
  }
}

function isThenable<Answer>(result: Awaitable<Answer>): result is Thenable<Answer> {
  return (result as Partial<Thenable<Answer>>).then !== undefined;
}
