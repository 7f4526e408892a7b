// Keeps a store from getting more calls than it can answer in time. It would then seem to be down, and a flood could
// switch its own limit off. So only a window of calls is in flight, and the others wait here. If too many wait, some
// are shed: they end with OVERLOADED, which denies a check.
//
// waiting-calls.ts decides which call goes next. The calls that began in one tick of the event loop form a Cohort,
// which has their timer, and ends those that have waited for too long.

import { OVERLOADED } from "../../../errors.ts";
import type { Awaitable } from "../../../ports/awaitable.ts";
import type { Clock } from "../../../ports/clock.ts";
import type { StoreConnection } from "../../../ports/shared-store.ts";
import { MAX_QUEUE_MS } from "../../../ports/timer.ts";
import type { Load } from "./cohort-context.ts";
import {
  type AnyCall,
  type CallEnd,
  type CallKind,
  type CallSender,
  type CallState,
  PendingCall,
} from "./pending-call.ts";
import { type BudgetOptions, QueueBudget } from "./queue-budget.ts";
import { SendWindow, type SendWindowOptions } from "./send-window.ts";
import type { Timeout } from "./timeout.ts";
import { WaitingCalls } from "./waiting-calls.ts";

/** The weight of a call is its work for the store. A plain check is the unit. */
export const LIGHT = 1;
/** The weight of any other check, and of each key of a command. */
export const HEAVY = 2;

/**
 * The calls of a key wait separately for each purpose. So a flood of checks holds up neither the key's refunds
 * ("change") nor the charges for its finished work ("charge"). "urgent" calls get turns of their own.
 */
type CallPurpose = "check" | "charge" | "change" | "urgent";

/** Describes how to queue and send one kind of call. */
export interface QueuedKind<Request, Answer> extends CallKind<Request, Answer> {
  send(request: Request): Awaitable<Answer>;
  /** Returns the name of the call's key. With several keys, it is the one with the smallest limit. */
  nameOf(request: Request): string;
  /** Default: "check". */
  purposeOf?(request: Request): CallPurpose;
  /** The heap size of a waiting call with its promises, without the keys. Default: that of a command. */
  readonly bytes?: number;
  /** Returns an answer that has become available while the call waited, such as a cached denial. */
  answerFromMemory?(request: Request): Answer | undefined;
}

export interface CallQueueOptions extends SendWindowOptions, BudgetOptions {
  readonly clock: Clock;
  readonly store?: Pick<StoreConnection, "busyAnswers" | "isContended">;
  /** How long a call may wait for a busy store. Default: MAX_QUEUE_MS. */
  readonly maxQueueMs?: number | undefined;
  /** Called for each call that is shed. */
  shed(): void;
}

/** The calls to one server. */
export class CallQueue implements Load, CallSender {
  readonly maxQueueMs: number;
  readonly #options: CallQueueOptions;
  /** Bounds the weight of the calls in flight. */
  readonly #window: SendWindow;
  /** Bounds the waiting calls. */
  readonly #budget: QueueBudget;
  readonly #waiting = new WaitingCalls<AnyCall>();
  /** Calls of a large batch whose turn came while their circuit breaker was open. They wait for resume(). */
  readonly #paused = new Set<AnyCall>();
  /** The number of answers that arrived while the store was at full load. */
  #busyAnswers = 0;
  /** When the most recently answered call was sent, in microseconds. */
  #answeredUpTo = Number.NEGATIVE_INFINITY;
  #isRefillPlanned = false;

  constructor(options: CallQueueOptions) {
    this.#options = options;
    this.#window = new SendWindow(options);
    this.maxQueueMs = options.maxQueueMs ?? MAX_QUEUE_MS;
    this.#budget = new QueueBudget(this.maxQueueMs, options);
  }

  /**
   * Sends a call now, or when it has its turn. The arguments are positional for speed.
   * @param maxQueueMs replaces that of the queue.
   */
  add<Request, Answer>(
    timeout: Timeout,
    kind: QueuedKind<Request, Answer>,
    request: Request,
    weight: number,
    maxQueueMs?: number,
  ): Promise<Answer> {
    if (this.isFull) {
      const call = new PendingCall(timeout, kind, request, this, weight, maxQueueMs);
      this.#enqueue(call);
      return call.answer;
    }

    // Send first, so that no call is left behind if that throws.
    const result = kind.send(request);
    const call = new PendingCall(timeout, kind, request, this, weight, maxQueueMs);
    call.sentBefore = this.#window.add(weight);
    call.markSentAtOnce();
    return call.wait(result);
  }

  /** Whether a new call would have to wait. */
  get isFull(): boolean {
    return this.#waiting.size > 0 || this.#window.isFull;
  }

  /** Puts the paused calls back in line. Call it when a circuit closes. */
  resume(): void {
    for (const call of this.#paused) this.#enqueue(call);
    this.#paused.clear();
    this.#planRefill();
  }

  // Load: timeouts read these to tell a busy store from a silent one.

  get busyAnswers(): number {
    return this.#busyAnswers + (this.#options.store?.busyAnswers ?? 0);
  }

  get answeredUpTo(): number {
    return this.#answeredUpTo;
  }

  get isContended(): boolean {
    return this.#options.store?.isContended ?? false;
  }

  shed(): void {
    this.#options.shed();
  }

  // CallSender: calls report back through these.

  ended(call: AnyCall, end: CallEnd, stateBefore: CallState): void {
    if (end === "answered") this.#recordAnswer(call);
    else if (end === "failed") this.#window.recordFailure();

    if (stateBefore === "sent") {
      this.#window.remove(call.weight);
    } else {
      this.#waiting.delete(call);
      this.#paused.delete(call);
    }

    this.#budget.release(call);
    this.#planRefill();
  }

  postponed(call: AnyCall): void {
    this.#window.remove(call.weight);
    // With one purpose for all of them, the postponed calls of a key keep their order.
    this.#enqueue(call, "check");
    this.#planRefill();
  }

  /** It bypasses the window, which has bounded these calls when they were first sent. */
  resend(call: AnyCall): void {
    call.wait(kindOf(call).send(call.request));
  }

  #recordAnswer(call: AnyCall): void {
    this.#window.recordAnswer();
    this.#answeredUpTo = call.sentAt;

    const isBusy = this.#budget.hasQueuedCalls || this.#window.keepsStoreBusy(call.sentBefore);
    if (isBusy) this.#busyAnswers += 1;
  }

  // Waiting

  #enqueue(call: AnyCall, purpose = purposeOf(call)): void {
    const kind = kindOf(call);
    const name = `${purpose}:${kind.nameOf(call.request)}`;
    this.#waiting.add(call, name, purpose === "urgent");
    this.#budget.count(call, name, kind.bytes);
    this.#shedExcess();
  }

  /** A call that gives up reports back through ended(), which frees its share of the budget. */
  #shedExcess(): void {
    while (this.#waiting.size > 0 && this.#budget.isExceeded(this.#waiting.size)) {
      this.#waiting.takeVictim().giveUp(OVERLOADED);
    }
  }

  /** Waits until half of the window is free, because the store handles a few large batches faster than many small. */
  #planRefill(): void {
    if (this.#waiting.size === 0 || this.#isRefillPlanned || !this.#window.isHalfFree) return;
    this.#isRefillPlanned = true;

    // Let the other answers of this reply be handled first, because their denials may decide waiting calls.
    Promise.resolve().then(() => this.#refill());
  }

  #refill(): void {
    const now = this.#options.clock.now();
    const { refillLimit } = this.#window;

    while (this.#waiting.size > 0 && this.#window.inFlight < refillLimit) {
      const call = this.#waiting.takeNext();
      if (call.cohort.awaitsCircuit) this.#paused.add(call);
      else this.#serve(call, now);
    }
    this.#isRefillPlanned = false;
  }

  /** Handles a call whose turn has come. */
  #serve(call: AnyCall, now: number): void {
    const kind = kindOf(call);
    try {
      const answer = kind.answerFromMemory?.(call.request);
      if (answer !== undefined) {
        call.answerFromMemory(answer);
      } else if (call.cohort.isTooLateToSend) {
        call.giveUp(call.cohort.deadlineError);
      } else {
        call.markSentAfterWait(now);
        this.#waiting.chargeTurn(call);
        call.sentBefore = this.#window.add(call.weight);
        call.wait(kind.send(call.request));
      }
    } catch (error) {
      call.receiveError(error);
    }
  }
}

/** The cast is safe, because add() has created every call of a queue from a QueuedKind. */
function kindOf({ kind }: AnyCall): QueuedKind<unknown, unknown> {
  return kind as QueuedKind<unknown, unknown>;
}

function purposeOf(call: AnyCall): CallPurpose {
  return kindOf(call).purposeOf?.(call.request) ?? "check";
}
