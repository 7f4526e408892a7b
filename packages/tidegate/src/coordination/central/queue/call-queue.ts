// Keeps a store from getting more calls than it can answer in time: it would then seem to be down, and its limits would
// be off. Calls beyond a window wait here. waiting-calls.ts has their order, and tick.ts ends their wait.

import { OVERLOADED } from "../../../errors.ts";
import type { Thenable } from "../../../ports/awaitable.ts";
import type { Clock } from "../../../ports/clock.ts";
import type { StoreConnection } from "../../../ports/shared-store.ts";
import { MAX_QUEUE_MS } from "../../../ports/timer.ts";
import { defaultMaxBytes } from "../../../runtime/system.ts";
import {
  type AnyCall,
  type CallEnd,
  type CallKind,
  type CallSender,
  PendingCall,
} from "./pending-call.ts";
import type { Load } from "./tick.ts";
import type { Timeout } from "./timeout.ts";
import { WaitingCalls } from "./waiting-calls.ts";

/** Weight of one key of a command, or of a check that is not plain. A plain check has 1. */
export const HEAVY = 2;
/** Weight in flight at the default timeout of 50 ms. Redis needs a few milliseconds for it. */
const IN_FLIGHT = 500;
/** A distant store needs more in flight for the same rate, and its callers have longer timeouts. */
const IN_FLIGHT_PER_MS = 10;
const MAX_IN_FLIGHT = 2_500;
/** Weight in flight from which calls queue in the store itself. With less, a late answer means a slow store. */
const BUSY_IN_FLIGHT = 100;
/** Calls that may wait, for each millisecond of their time. More would get no turn. */
const WAITING_PER_MS = 200;
/** Heap size of a waiting command, and of each unit of its weight. A test measures them. */
const COMMAND_BYTES = 1_900;
const WEIGHT_BYTES = 700;
/** Heap size of a position in the queue, without the name of its key. */
const POSITION_BYTES = 350;

/**
 * Each purpose has its own flow for a key. So a flood of checks cannot keep the key's refunds waiting ("change"), or
 * make its finished work free ("charge").
 */
type CallPurpose = "check" | "charge" | "change" | "urgent";

/** One kind of calls. */
export interface QueuedKind<Request, Answer> extends CallKind<Request, Answer> {
  send(request: Request): Answer | Thenable<Answer>;
  /** Returns the name of the call's key; for a list, of the key with the smallest limit. */
  nameOf(request: Request): string;
  /** Default: "check". */
  purposeOf?(request: Request): CallPurpose;
  /** Heap size of a waiting call with its promises, without the keys. Default: that of a command. */
  readonly bytes?: number;
  /** Returns an answer from memory, if one has become available while the call waited. */
  known?(request: Request): Answer | undefined;
}

export interface CallQueueOptions {
  readonly clock: Clock;
  readonly store?: Pick<StoreConnection, "busyAnswers" | "isContended">;
  /** See Load. Default: MAX_QUEUE_MS. */
  readonly maxQueueMs?: number | undefined;
  /** Returns the number of queues that share the memory for waiting calls: one for each server. Default 1. */
  readonly queues?: (() => number) | undefined;
  /** The shortest timeout of all calls to the store: calls with longer ones must not make these late. */
  shortestTimeoutMs(): number;
  /** Whether "hybrid" gives no credit until the store has answered an announcement in time. */
  readonly awaitsCredit?: (() => boolean) | undefined;
  /** Called for each call that is shed. */
  shed(): void;
}

/** The calls to one server. */
export class CallQueue implements Load, CallSender {
  readonly maxQueueMs: number;
  answeredUpTo = Number.NEGATIVE_INFINITY;
  readonly #options: CallQueueOptions;
  #busyAnswers = 0;
  /** Sum of the weights of the calls that were sent, and are not over. */
  #inFlight = 0;
  readonly #waiting = new WaitingCalls<AnyCall>();
  /** Calls of a batch whose turn came while their circuit was open. */
  readonly #paused = new Set<AnyCall>();
  /** Heap size of the calls that had to wait, and are not over. */
  #bytes = 0;
  #maxBytes: number | undefined;
  /** Whether a call has failed since the last answer. */
  #hasFailed = false;
  #willSend = false;

  constructor(options: CallQueueOptions) {
    this.#options = options;
    this.maxQueueMs = options.maxQueueMs ?? MAX_QUEUE_MS;
  }

  get busyAnswers(): number {
    return this.#busyAnswers + (this.#options.store?.busyAnswers ?? 0);
  }

  get isContended(): boolean {
    return this.#options.store?.isContended ?? false;
  }

  get #window(): number {
    // An announcement waits behind the calls that all nodes have in flight. Full windows would make each one late.
    if (this.#options.awaitsCredit?.()) return IN_FLIGHT;

    const scaled = IN_FLIGHT_PER_MS * this.#options.shortestTimeoutMs();
    return Math.min(Math.max(scaled, IN_FLIGHT), MAX_IN_FLIGHT);
  }

  /** Whether a call would have to wait. */
  get isFull(): boolean {
    if (this.#waiting.size > 0) return true;
    return this.#inFlight >= IN_FLIGHT && this.#inFlight >= this.#window;
  }

  /**
   * Sends a call now, or when it has its turn.
   * @param weight its work for the store, as a number of plain checks.
   * @param maxQueueMs replaces that of the queue.
   */
  add<Request, Answer>(
    timeout: Timeout,
    kind: QueuedKind<Request, Answer>,
    request: Request,
    weight: number,
    maxQueueMs?: number,
  ): Promise<Answer> {
    const waits = this.isFull;
    const answer = waits ? undefined : kind.send(request);
    const call = new PendingCall(timeout, kind, request, maxQueueMs);
    call.sender = this;
    call.weight = weight;
    if (waits) this.#enqueue(call);
    else {
      this.#inFlight += weight;
      call.isSent = true;
      call.wait(answer!);
    }
    return call.answer;
  }

  #enqueue(call: AnyCall, purpose = kindOf(call).purposeOf?.(call.request) ?? "check"): void {
    const waiting = this.#waiting;
    const { nameOf, bytes = COMMAND_BYTES + WEIGHT_BYTES * call.weight } = kindOf(call);
    const name = `${purpose}:${nameOf(call.request)}`;
    call.position = waiting.add(call, name, purpose === "urgent");
    if (call.bytes === 0) {
      // The key and its name are two strings, with up to two bytes for a character.
      call.bytes = bytes + POSITION_BYTES + 4 * name.length;
      this.#bytes += call.bytes;
    }
    // A batch is freed within seconds, so it may take more memory than counts do.
    this.#maxBytes ??= 2 * defaultMaxBytes();
    const maxBytes = this.#maxBytes / (this.#options.queues?.() ?? 1);
    const maxSize = WAITING_PER_MS * Math.max(this.maxQueueMs, this.#options.shortestTimeoutMs());
    while (waiting.size > maxSize || (waiting.size > 0 && this.#bytes > maxBytes))
      waiting.victim.giveUp(OVERLOADED);
  }

  shed(): void {
    this.#options.shed();
  }

  postponed(call: AnyCall): void {
    if (call.isOver) return;
    this.#inFlight -= call.weight;
    call.isSent = false;
    // In one flow, the calls of a key keep their order.
    this.#enqueue(call, "check");
    this.#sendSoon();
  }

  /** Call it when a circuit closes. */
  resume(): void {
    for (const call of this.#paused) this.#enqueue(call);
    this.#paused.clear();
    this.#sendSoon();
  }

  ended(call: AnyCall, end: CallEnd): void {
    if (end !== "dropped") this.#hasFailed = end === "failed";
    if (end === "answered") {
      this.answeredUpTo = call.sentAt;
      if (this.#bytes > 0 || this.#inFlight >= BUSY_IN_FLIGHT) this.#busyAnswers += 1;
    }
    if (call.isSent) this.#inFlight -= call.weight;
    else if (call.position !== undefined) this.#waiting.remove(call.position);
    else this.#paused.delete(call);
    this.#bytes -= call.bytes;
    this.#sendSoon();
  }

  #sendSoon(): void {
    // Wait until half of the window is free, because the store handles a few large batches faster.
    if (this.#waiting.size === 0 || this.#willSend || this.#inFlight > this.#window / 2) return;
    this.#willSend = true;
    // Let the other answers of this reply be handled first, because their denials may decide waiting calls.
    Promise.resolve().then(() => this.#sendWaiting());
  }

  #sendWaiting(): void {
    const now = this.#options.clock.now();
    // After a failure, only one call at a time is put at risk, as with the loss window of TCP.
    const window = this.#hasFailed ? 1 : this.#window;
    while (this.#waiting.size > 0 && this.#inFlight < window) {
      const call = this.#waiting.next();
      this.#waiting.remove(call.position!);
      call.position = undefined;
      if (call.awaitsCircuit) this.#paused.add(call);
      else this.#send(call, now);
    }
    this.#willSend = false;
  }

  #send(call: AnyCall, now: number): void {
    try {
      const known = kindOf(call).known?.(call.request);
      if (known !== undefined) call.answerAlone(known);
      else if (call.takeTurn(now)) {
        this.#waiting.charge(call);
        this.#inFlight += call.weight;
        call.wait(kindOf(call).send(call.request));
      }
    } catch (error) {
      call.reject(error);
    }
  }
}

function kindOf({ kind }: AnyCall): QueuedKind<unknown, unknown> {
  return kind as QueuedKind<unknown, unknown>;
}
