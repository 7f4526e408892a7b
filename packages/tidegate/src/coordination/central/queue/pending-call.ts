// A call to a store, from its start to its answer.
//
//   start ──► waiting ── its turn ──► sent ── the store's answer ──► answered
//              │  ▲                   │ │
//              │  └──── postponed ────┘ │
//              └───────────┬────────────┘
//                      giveUp() ──► outage: `onStoreFailure` decides
//                               └─► overload: the call is shed, which denies a check
//
// A call waits for room in the window (call-queue.ts). tick.ts decides when it gives up, and why.

import { isUnavailable, KeyUnavailableError, OVERLOADED, POSTPONED } from "../../../errors.ts";
import type { Thenable } from "../../../ports/awaitable.ts";
import type { Tick } from "./tick.ts";
import type { Timeout } from "./timeout.ts";
import type { Position } from "./waiting-calls.ts";

/** Handles the results of one kind of calls. */
export interface CallKind<Request, Answer> {
  /** Returns an answer in place of the store's. The error is OVERLOADED if the call is shed. May throw. */
  fallback(request: Request, error: Error): Answer;
  /**
   * Called if the answer arrives in time.
   * @param startedAt when the call was sent, in microseconds.
   */
  arrived?(request: Request, answer: Answer, startedAt: number): void;
  /** Called if the answer arrives after the fallback's. */
  late?(request: Request, answer: Answer): void;
}

/** "dropped" is any end that shows nothing about the store, such as an answer from memory. */
export type CallEnd = "answered" | "failed" | "dropped";

export type AnyCall = PendingCall<unknown, unknown>;

/** The queue that sends a call. */
export interface CallSender {
  ended(call: AnyCall, end: CallEnd): void;
  /** Called if the store hands a call back. */
  postponed(call: AnyCall): void;
}

export class PendingCall<Request, Answer> {
  readonly kind: CallKind<Request, Answer>;
  readonly request: Request;
  /** The store's answer or its fallback. */
  readonly answer: Promise<Answer>;
  /** Whether the call has been answered or rejected. */
  isOver = false;
  /** Its queue sets these. The weight is its work for the store, as a number of plain checks. */
  sender: CallSender | undefined;
  weight = 0;
  bytes = 0;
  position: Position<AnyCall> | undefined;
  isSent = false;
  sentAt: number;
  readonly #tick: Tick;
  readonly #indexInTick: number;
  #resolve!: (answer: unknown) => void;
  #reject!: (error: unknown) => void;

  /** @param maxQueueMs see Timeout.presentTick(). */
  constructor(
    timeout: Timeout,
    kind: CallKind<Request, Answer>,
    request: Request,
    maxQueueMs?: number,
  ) {
    this.kind = kind;
    this.request = request;
    // Not withResolvers(), which takes longer.
    this.answer = new Promise((resolve, reject) => {
      this.#resolve = resolve as (answer: unknown) => void;
      this.#reject = reject;
    });
    this.#tick = timeout.presentTick(maxQueueMs);
    this.#indexInTick = this.#tick.add(this);
    this.sentAt = this.#tick.startedAt;
  }

  get isOverdue(): boolean {
    return this.#tick.isOverdue;
  }

  get awaitsCircuit(): boolean {
    return this.#tick.awaitsCircuit;
  }

  get hasQueued(): boolean {
    return !this.isSent || this.sentAt !== this.#tick.startedAt;
  }

  /** Marks a waiting call as sent. If it is too late for that, it gives up and returns false. */
  takeTurn(now: number): boolean {
    if (this.#tick.isLate) {
      this.giveUp(this.#tick.deadlineError);
      return false;
    }
    this.isSent = true;
    this.sentAt = now;
    this.#tick.beginAttempt();
    return true;
  }

  /** Passes on the result of the store, and returns `this.answer`. */
  wait(answer: Answer | Thenable<Answer>): Promise<Answer> {
    const isLater = (answer as Partial<Thenable<Answer>>).then !== undefined;
    const later = isLater ? (answer as Thenable<Answer>) : Promise.resolve(answer);
    later.then(
      (value) => this.resolve(value),
      (error) => this.reject(error),
    );
    return this.answer;
  }

  /** Passes on the store's answer. */
  resolve(answer: Answer): void {
    if (this.isOver) {
      this.#tick.reportLateAnswer(this.sentAt);
      this.kind.late?.(this.request, answer);
      return;
    }
    this.#end("answered");
    this.kind.arrived?.(this.request, answer, this.sentAt);
    this.#resolve(answer);
  }

  /** Ends the call after an error. If the store is unavailable, the fallback answers. */
  reject(error: unknown): void {
    if (error === POSTPONED && this.sender !== undefined) this.sender.postponed(this);
    else if (error === OVERLOADED) this.giveUp(OVERLOADED);
    else if (isUnavailable(error)) {
      if (this.isOver) this.#tick.reportError(error, { isLate: true });
      this.giveUp(error);
    } else if (!this.isOver) {
      this.#end("answered");
      this.#reject(error);
    }
  }

  /** Answers a waiting call from memory. */
  answerAlone(answer: Answer): void {
    this.#end("dropped");
    this.#resolve(answer);
  }

  /** Answers with the fallback, unless the call is over. */
  giveUp(error: Error): void {
    if (this.isOver) return;
    this.#tick.reportError(error);
    const isFailure = error !== OVERLOADED && !(error instanceof KeyUnavailableError);
    this.#end(isFailure ? "failed" : "dropped", error);
    try {
      this.#resolve(this.kind.fallback(this.request, error));
    } catch (failure) {
      this.#reject(failure);
    }
  }

  #end(end: CallEnd, error?: Error): void {
    this.isOver = true;
    this.#tick.remove(this.#indexInTick);
    this.sender?.ended(this, end);
    if (end !== "dropped") this.#tick.endAttempt(this.sentAt, error);
  }
}
