// A call to a store, from its start to its answer.
//
//   start ──► waiting ── its turn ──► sent ── the store's answer ──► answered
//              │  ▲                   │ │
//              │  └──── postponed ────┘ │
//              └───────────┬────────────┘
//                       judge() ──► outage: `onStoreFailure` decides
//                               └─► overload: the call is shed, which denies a check
//
// A call waits for room in the window (call-queue.ts). timeout.ts has it judged after its timeout,
// after each further timeout of silence, and at its deadline. Reasons: docs/design/overload.md.

import {
  isUnavailable,
  KeyUnavailableError,
  OVERLOADED,
  POSTPONED,
  reasonOf,
} from "../../errors.ts";
import type { Thenable } from "../../ports/eventual.ts";
import type { TickCalls, Timeout } from "./timeout.ts";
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
  readonly tick: TickCalls;
  /** Whether the call has been answered or rejected. */
  isOver = false;
  /** Its queue sets these. The weight is its work for the store, as a number of plain checks. */
  sender: CallSender | undefined;
  weight = 0;
  bytes = 0;
  position: Position<AnyCall> | undefined;
  isSent = false;
  sentAt: number;
  readonly #timeout: Timeout;
  readonly #indexInTick: number;
  #resolve!: (answer: unknown) => void;
  #reject!: (error: unknown) => void;

  /** @param maxQueueMs see Timeout.add(). */
  constructor(
    timeout: Timeout,
    kind: CallKind<Request, Answer>,
    request: Request,
    maxQueueMs?: number,
  ) {
    this.kind = kind;
    this.request = request;
    this.#timeout = timeout;
    // Not withResolvers(), which takes longer.
    this.answer = new Promise((resolve, reject) => {
      this.#resolve = resolve as (answer: unknown) => void;
      this.#reject = reject;
    });
    this.tick = timeout.add(this, maxQueueMs);
    this.#indexInTick = this.tick.calls.length - 1;
    this.sentAt = this.tick.startedAt;
  }

  get isOverdue(): boolean {
    return this.tick.isOverdue;
  }

  /** A batch waits for an open circuit to close, for as long as it can still be sent. */
  get awaitsCircuit(): boolean {
    const timeout = this.#timeout;
    return timeout.counter?.isOpen === true && timeout.isBatch(this.tick) && !this.tick.isLate;
  }

  /**
   * Tells an outage from overload, and ends the call unless it may wait on.
   *
   *                       the store is silent      the store is busy
   *   at the deadline     outage                   overload
   *   before it           outage; a batch waits    waits, unless it is lost
   */
  judge(isDeadline: boolean): void {
    const timeout = this.#timeout;
    const isBusy = timeout.isBusySince(this.tick.busyAnswers);
    // A call that has queued was in flight for less than its timeout, and a pool of connections answers in any order.
    const hasQueued = !this.isSent || this.sentAt !== this.tick.startedAt;
    const isLost = !hasQueued && timeout.isOvertaken(this.sentAt);
    const mayWait = isBusy ? !isLost : timeout.isBatch(this.tick);
    if (isDeadline) this.giveUp(isBusy ? OVERLOADED : timeout.error);
    else if (!mayWait) this.giveUp(timeout.error);
  }

  /** Call it if the call is sent after a wait. That is a new attempt, so the circuit counts its result. */
  markSent(now: number): void {
    this.isSent = true;
    this.sentAt = now;
    this.tick.isCounted = false;
    this.tick.generation = this.#timeout.counter?.generation ?? 0;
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
      this.#timeout.counter?.answeredLate?.(this.sentAt);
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
      if (this.isOver) this.#timeout.counter?.report?.(error, true);
      this.giveUp(error);
    } else if (!this.isOver) {
      this.#end("answered");
      this.#reject(error);
    }
  }

  /** Answers a call that was never sent. */
  answerAlone(answer: Answer): void {
    this.#end("dropped");
    this.#resolve(answer);
  }

  /** Answers with the fallback, unless the call is over. */
  giveUp(error: Error): void {
    if (this.isOver) return;
    if (error === OVERLOADED) this.#timeout.load?.shed();
    else this.#timeout.counter?.report?.(error, false);
    const isFailure = error !== OVERLOADED && !(error instanceof KeyUnavailableError);
    this.#end(isFailure ? "failed" : "dropped", error);
    try {
      this.#resolve(this.kind.fallback(this.request, error));
    } catch (failure) {
      this.#reject(failure);
    }
  }

  #end(end: CallEnd, error?: Error): void {
    const { tick } = this;
    const { counter } = this.#timeout;
    this.isOver = true;
    this.#timeout.remove(tick, this.#indexInTick);
    this.sender?.ended(this, end);
    if (end === "dropped" || tick.isCounted) return;
    tick.isCounted = true;
    if (end === "answered") counter?.succeeded?.(tick.generation, this.sentAt);
    else counter?.failed(tick.generation, reasonOf(error));
  }
}
