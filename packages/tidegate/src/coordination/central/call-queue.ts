// Keeps a store from getting more calls than it can answer in time: it would then seem to be down, and its limits would
// be off. Further calls wait, those of quiet keys first. A call that gets no turn within its timeout is shed.

import { OVERLOADED } from "../../errors.ts";
import { groupBy } from "../../platform/es2024.ts";
import type { Thenable } from "../../ports/eventual.ts";
import type { StoreConnection } from "../../ports/shared-store.ts";
import { STEPS } from "../../ports/timer.ts";
import { type CallKind, type Load, PendingCall, type Timeout } from "./timeout.ts";

/** Weight of one key of a command, or of a check that is not plain. A plain check has 1. */
export const HEAVY = 2;
/** Weight in flight at the default timeout of 50 ms. Redis needs a few milliseconds for it. */
const IN_FLIGHT = 500;
/** A distant store needs more in flight for the same rate, and its callers have longer timeouts. */
const IN_FLIGHT_PER_MS = 10;
const MOST_IN_FLIGHT = 2_500;
/**
 * Weight in flight for a burst of different keys. The store then works while this process still reads the burst: 1,000
 * lists of two keys are answered in time, of which the queue alone would shed 400.
 */
const BURST_IN_FLIGHT = 4_000;
/** Waiting calls for each unit of weight in flight. No more can have their turn within the timeout. */
const WAITING_FACTOR = 20;
/** Share of the waiting calls that stays if there are too many. Shedding them one by one would need a sort for each. */
const KEPT_SHARE = 0.8;

/** A call in the last step of its timeout is not sent: it would be charged, and answered too late. */
const TOO_OLD = (STEPS - 1) / STEPS;

/**
 * The calls of a key compete only within their class. So a flood of checks cannot keep its permits from being released
 * ("change"), or make its finished work free ("charge").
 */
type CallClass = "check" | "charge" | "change";

/** One kind of calls. Its `fallback` receives OVERLOADED for a call that is shed. */
export interface QueuedKind<Request, Answer> extends CallKind<Request, Answer> {
  send(request: Request): Answer | Thenable<Answer>;
  /** Returns the names of the call's keys. The calls of one list share the array, so that it is read once. */
  namesOf(request: Request): readonly string[];
  /** Default: "check". */
  classOf?(request: Request): CallClass;
  /** Whether a call must not wait, because units would be lost if it were shed. */
  isUrgent?(request: Request): boolean;
  /** Returns an answer from memory, if a waiting call has one by its turn. */
  known?(request: Request): Answer | undefined;
}

export interface CallQueueOptions {
  readonly store?: Pick<StoreConnection, "busyAnswers">;
  /** The shortest timeout of all calls to the store: calls with longer ones must not make these late. */
  shortestTimeoutMs(): number;
  /** Called for each call that is shed. */
  shed(): void;
}

interface Waiting {
  readonly call: PendingCall<unknown, unknown>;
  readonly kind: QueuedKind<unknown, unknown>;
  readonly weight: number;
  readonly callClass: CallClass;
  readonly names: readonly string[];
}

/** The calls to one server. */
export class CallQueue implements Load {
  readonly #options: CallQueueOptions;
  #busyAnswers = 0;
  /** Sum of the weights of the calls that were sent, and are not over. */
  #inFlight = 0;
  #waiting: Waiting[] = [];
  #willSend = false;
  /** The keys of a burst: the calls from the moment that the queue is full until its next answer. */
  readonly #burst = new Map<CallClass, Set<string>>();
  #isBurstOver = false;

  constructor(options: CallQueueOptions) {
    this.#options = options;
  }

  get busyAnswers(): number {
    return this.#busyAnswers + (this.#options.store?.busyAnswers ?? 0);
  }

  get #maxInFlight(): number {
    const scaled = IN_FLIGHT_PER_MS * this.#options.shortestTimeoutMs();
    return Math.min(Math.max(scaled, IN_FLIGHT), MOST_IN_FLIGHT);
  }

  /** Whether a call would have to wait. */
  get isFull(): boolean {
    if (this.#waiting.length > 0) return true;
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
    const names = this.isFull && !kind.isUrgent?.(request) ? kind.namesOf(request) : undefined;
    const callClass = kind.classOf?.(request) ?? "check";
    if (names === undefined || this.#joinBurst(callClass, names)) {
      const answer = kind.send(request);
      this.#inFlight += weight;
      return new PendingCall(timeout, kind, request, this).wait(answer, weight);
    }
    const call = new PendingCall(timeout, kind, request, this);
    const count = this.#waiting.push({ call, kind, weight, callClass, names } as Waiting);
    if (count > WAITING_FACTOR * this.#maxInFlight) {
      this.#sort();
      for (const last of this.#waiting.splice(KEPT_SHARE * count))
        last.call.giveUp(OVERLOADED, true);
    }
    return call.answer;
  }

  /** Returns whether a call may be sent as a part of a burst: it must bring a new key. */
  #joinBurst(callClass: CallClass, names: readonly string[]): boolean {
    if (this.#isBurstOver || this.#inFlight >= BURST_IN_FLIGHT) return false;
    const known = this.#burst.get(callClass) ?? new Set();
    const { size } = known;
    for (const name of names) known.add(name);
    this.#burst.set(callClass, known);
    return known.size > size;
  }

  shed(): Error {
    this.#options.shed();
    return OVERLOADED;
  }

  ended(weight: number, isAnswered: boolean): void {
    this.#isBurstOver = this.isFull;
    // With a long timeout, a burst may be too much for the store before the queue is full.
    if (isAnswered && (this.#isBurstOver || this.#inFlight >= IN_FLIGHT)) this.#busyAnswers += 1;
    if (this.#burst.size > 0) this.#burst.clear();
    this.#inFlight -= weight;
    if (this.#waiting.length === 0) return;
    // Each round sorts all waiting calls, so it must send many.
    if (this.#willSend || this.#inFlight > this.#maxInFlight / 2) return;
    this.#willSend = true;
    // After the other answers of this reply, whose denials may decide waiting calls.
    Promise.resolve().then(() => this.sendWaiting(this.#maxInFlight));
  }

  /** Sends waiting calls until this weight is in flight. */
  sendWaiting(maxInFlight: number): void {
    this.#willSend = false;
    this.#sort();
    let sent = 0;
    for (; sent < this.#waiting.length && this.#inFlight < maxInFlight; sent += 1) {
      const { call, kind, weight } = this.#waiting[sent]!;
      try {
        const known = kind.known?.(call.request);
        if (known !== undefined) call.answerAlone(known);
        else {
          const answer = kind.send(call.request);
          this.#inFlight += weight;
          call.wait(answer, weight);
        }
      } catch (error) {
        call.reject(error);
      }
    }
    this.#waiting.splice(0, sent);
    this.#isBurstOver = this.isFull;
  }

  /**
   * Orders the waiting calls by the number of calls that wait for their keys, fewest first. Among equals, a younger
   * step of the timeout goes first: under lasting overload, the oldest call would always be too late (adaptive LIFO:
   * B. Maurer, "Fail at Scale", 2015). Drops the calls that are too old; their timeout ends them.
   */
  #sort(): void {
    const waiting = this.#waiting.filter(({ call }) => !call.isOver && call.age < TOO_OLD);
    const ranks = new Map<readonly string[], number>();
    for (const calls of groupBy(waiting, ({ callClass }) => callClass).values())
      rankLists(calls, ranks);
    const groups = groupBy(waiting, ({ call, names }) => ranks.get(names)! + call.age);
    this.#waiting = [...groups].sort(([a], [b]) => a - b).flatMap(([, calls]) => calls);
  }
}

/** Sets the rank of each list of names: the number of calls that wait for its keys. */
function rankLists(calls: readonly Waiting[], ranks: Map<readonly string[], number>): void {
  const lists = new Map<readonly string[], number>();
  for (const { names } of calls) lists.set(names, (lists.get(names) ?? 0) + 1);
  const counts = new Map<string, number>();
  for (const [names, count] of lists)
    for (const name of names) counts.set(name, (counts.get(name) ?? 0) + count);
  for (const names of lists.keys())
    ranks.set(
      names,
      names.reduce((sum, name) => sum + counts.get(name)!, 0),
    );
}
