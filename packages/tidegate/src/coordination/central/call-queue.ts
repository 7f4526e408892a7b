// Keeps a store from getting more calls than it can answer in time: it would then seem to be down, and its limits would
// be off. Further calls wait, those of quiet keys first.
// A call that gets no turn is shed: in an application after MAX_QUEUE_MS, in the service within its timeout.

import { OVERLOADED } from "../../errors.ts";
import { withResolvers } from "../../platform/es2024.ts";
import type { Clock } from "../../ports/clock.ts";
import type { Thenable } from "../../ports/eventual.ts";
import type { StoreConnection } from "../../ports/shared-store.ts";
import { defaultMaxBytes } from "../../runtime/system.ts";
import { type AnyCall, type CallKind, type Load, PendingCall, type Timeout } from "./timeout.ts";
import { type CallClass, WaitingCalls } from "./waiting-calls.ts";

/** Weight of one key of a command, or of a check that is not plain. A plain check has 1. */
export const HEAVY = 2;
/** Weight in flight at the default timeout of 50 ms. Redis needs a few milliseconds for it. */
const IN_FLIGHT = 500;
/** A distant store needs more in flight for the same rate, and its callers have longer timeouts. */
const IN_FLIGHT_PER_MS = 10;
const MAX_IN_FLIGHT = 2_500;
/** Weight in flight from which calls queue in the store itself. With less, a late answer means a slow store. */
const BUSY_IN_FLIGHT = 100;
/**
 * With a hard timeout: weight in flight for a burst of different keys. The store then works while this process still
 * reads the burst: 1,000 lists of two keys are answered in time, of which the queue alone would shed 400.
 */
const BURST_IN_FLIGHT = 4_000;
/** With a hard timeout, the queue's length is at most this many times the weight in flight. More would time out. */
const WAITING_FACTOR = 20;
/** Heap size of a waiting command, and of each unit of its weight. A test measures them. */
const COMMAND_BYTES = 1_600;
const WEIGHT_BYTES = 700;
/** Keys whose uncounted units are remembered while a busy store answers. */
const MAX_UNCOUNTED = 10_000;
/** Keeps the sum of fractions such as 9 × 1/9 within 1. */
const ROUNDING = 1e-9;

/** One kind of calls. Its `fallback` receives OVERLOADED for a call that is shed. */
export interface QueuedKind<Request, Answer> extends CallKind<Request, Answer> {
  send(request: Request): Answer | Thenable<Answer>;
  /** Returns the names of the call's keys. The calls of one list share the array, so that it is read once. */
  namesOf(request: Request): readonly string[];
  /** Default: "check". */
  classOf?(request: Request): CallClass;
  /** Heap size of a waiting call with its promises, without the keys. Default: that of a command. */
  readonly bytes?: number;
  /** Returns an answer from memory, if one has become available while the call waited. */
  known?(request: Request): Answer | undefined;
}

export interface CallQueueOptions {
  readonly clock: Clock;
  readonly store?: Pick<StoreConnection, "busyAnswers" | "isContended">;
  readonly hasHardTimeout?: boolean | undefined;
  /** Returns the number of queues that share the memory for waiting calls: one for each server. Default 1. */
  readonly queues?: (() => number) | undefined;
  /** The shortest timeout of all calls to the store: calls with longer ones must not make these late. */
  shortestTimeoutMs(): number;
  /** Called for each call that is shed. */
  shed(): void;
}

/** The calls to one server. */
export class CallQueue implements Load {
  readonly hasHardTimeout: boolean;
  answeredUpTo = Number.NEGATIVE_INFINITY;
  readonly #options: CallQueueOptions;
  #busyAnswers = 0;
  /** Sum of the weights of the calls that were sent, and are not over. */
  #inFlight = 0;
  readonly #waiting = new WaitingCalls<AnyCall>();
  #maxBytes: number | undefined;
  #drained: ReturnType<typeof withResolvers<void>> | undefined;
  /** By key: the fraction of its limit that the fallback has been given to decide since the store became busy. */
  readonly #uncounted = new Map<string, number>();
  #willSend = false;
  /** The keys of a burst: the calls from the moment that the queue is full until its next answer. */
  readonly #burst = new Map<CallClass, Set<string>>();
  #isBurstOver = false;

  constructor(options: CallQueueOptions) {
    this.#options = options;
    this.hasHardTimeout = options.hasHardTimeout ?? false;
  }

  get busyAnswers(): number {
    return this.#busyAnswers + (this.#options.store?.busyAnswers ?? 0);
  }

  get isContended(): boolean {
    return this.#options.store?.isContended ?? false;
  }

  get #maxInFlight(): number {
    const scaled = IN_FLIGHT_PER_MS * this.#options.shortestTimeoutMs();
    return Math.min(Math.max(scaled, IN_FLIGHT), MAX_IN_FLIGHT);
  }

  get #isBusy(): boolean {
    if (this.hasHardTimeout) return this.#waiting.size > 0 || this.#inFlight >= IN_FLIGHT;
    return this.#waiting.bytes > 0 || this.#inFlight >= BUSY_IN_FLIGHT;
  }

  /** Whether a call would have to wait. */
  get isFull(): boolean {
    if (this.#waiting.size > 0) return true;
    return this.#inFlight >= IN_FLIGHT && this.#inFlight >= this.#maxInFlight;
  }

  /**
   * Sends a call now, or when it has its turn.
   * @param weight its work for the store, as a number of plain checks.
   */
  add<Request, Answer>(
    timeout: Timeout,
    kind: QueuedKind<Request, Answer>,
    request: Request,
    weight: number,
  ): Promise<Answer> {
    const waits = this.isFull && !(this.hasHardTimeout && this.#skipsQueue(kind, request));
    const answer = waits ? undefined : kind.send(request);
    const call = new PendingCall(timeout, kind, request, this);
    call.weight = weight;
    if (waits) this.#enqueue(call, kind.classOf?.(request) ?? "check");
    else {
      this.#inFlight += weight;
      call.wait(answer!);
    }
    return call.answer;
  }

  #enqueue(call: AnyCall, callClass: CallClass): void {
    const waiting = this.#waiting;
    const { namesOf, bytes = COMMAND_BYTES + WEIGHT_BYTES * call.weight } = kindOf(call);
    call.position ??= waiting.open(call, callClass, namesOf(call.request), bytes);
    waiting.enqueue(call.position);
    // A batch is freed within seconds, so it may take more memory than counts do.
    this.#maxBytes ??= 2 * defaultMaxBytes();
    const maxBytes = this.#maxBytes / (this.#options.queues?.() ?? 1);
    const maxSize = this.hasHardTimeout
      ? WAITING_FACTOR * this.#maxInFlight
      : Number.POSITIVE_INFINITY;
    while (waiting.size > maxSize || (waiting.size > 0 && waiting.bytes > maxBytes))
      waiting.last!.call.giveUp(OVERLOADED);
  }

  /** Under a hard timeout, a call must not wait if it is urgent, or brings a new key in a burst. */
  #skipsQueue<Request>(kind: QueuedKind<Request, unknown>, request: Request): boolean {
    const callClass = kind.classOf?.(request) ?? "check";
    if (callClass === "urgent") return true;
    if (this.#isBurstOver || this.#inFlight >= BURST_IN_FLIGHT) return false;
    const known = this.#burst.get(callClass) ?? new Set();
    const { size } = known;
    for (const name of kind.namesOf(request)) known.add(name);
    this.#burst.set(callClass, known);
    return known.size > size;
  }

  shed(): Error {
    this.#options.shed();
    return OVERLOADED;
  }

  /**
   * Whether to shed a call that failed under load. With a hard timeout, always: the store is answering, only too
   * slowly. Otherwise the store has failed, perhaps briefly and because of the load. The fallback then decides a key's
   * backlog up to its limit, and the rest is shed.
   */
  isFlood({ kind, request }: AnyCall): boolean {
    if (this.hasHardTimeout) return true;
    const sums = (kind.demandOf?.(request) ?? []).map(
      ([name, fraction]) => [name, fraction + (this.#uncounted.get(name) ?? 0)] as const,
    );
    if (sums.some(([, sum]) => sum > 1 + ROUNDING)) return true;
    for (const [name, sum] of sums) this.#uncounted.set(name, sum);
    return false;
  }

  /** For a caller without a cache of denials: keeps the fallback from allowing the backlog of a key that was denied. */
  markDenied(name: string): void {
    if (this.#isBusy) this.#uncounted.set(name, 1);
  }

  postponed(call: AnyCall): void {
    if (call.isOver) return;
    this.#inFlight -= call.weight;
    // In one class, the calls of a key keep their order.
    this.#enqueue(call, "check");
    this.#sendSoon();
  }

  ended({ weight, position, sentAt }: AnyCall, isAnswered: boolean): void {
    if (isAnswered) {
      this.answeredUpTo = sentAt;
      const isBusy = this.#isBusy;
      if (isBusy) this.#busyAnswers += 1;
      if (this.#uncounted.size > (isBusy ? MAX_UNCOUNTED : 0)) this.#uncounted.clear();
    }
    if (!position?.isWaiting) {
      this.#isBurstOver = this.isFull;
      if (this.#burst.size > 0) this.#burst.clear();
      this.#inFlight -= weight;
    }
    if (position !== undefined) this.#waiting.close(position);
    if (this.#waiting.bytes === 0) this.#drained?.resolve();
    this.#sendSoon();
  }

  #sendSoon(): void {
    // Wait until half of the capacity is free, because the store handles a few large batches faster.
    if (this.#waiting.size === 0 || this.#willSend || this.#inFlight > this.#maxInFlight / 2)
      return;
    this.#willSend = true;
    // Let the other answers of this reply be handled first, because their denials may decide waiting calls.
    Promise.resolve().then(() => this.#sendWaiting(this.#maxInFlight));
  }

  /** Call it before closing the store. Returns a promise if calls are pending. With a hard timeout, sends all now. */
  drain(): Promise<void> | undefined {
    if (this.hasHardTimeout) this.#sendWaiting(Number.POSITIVE_INFINITY);
    else if (this.#waiting.bytes > 0) this.#drained ??= withResolvers();
    return this.#drained?.promise;
  }

  /** Sends waiting calls until this weight is in flight. */
  #sendWaiting(maxInFlight: number): void {
    this.#waiting.sort();
    const now = this.#options.clock.now();
    while (this.#waiting.size > 0 && this.#inFlight < maxInFlight) {
      const position = this.#waiting.first!;
      const { call } = position;
      try {
        const known = kindOf(call).known?.(call.request);
        if (known !== undefined) call.answerAlone(known);
        else if (call.isLate) call.giveUpUnsent();
        else {
          this.#waiting.dequeue(position);
          this.#inFlight += call.weight;
          call.sentAt = now;
          call.wait(kindOf(call).send(call.request));
        }
      } catch (error) {
        call.reject(error);
      }
    }
    this.#willSend = false;
    this.#isBurstOver = this.isFull;
  }
}

function kindOf({ kind }: AnyCall): QueuedKind<unknown, unknown> {
  return kind as QueuedKind<unknown, unknown>;
}
