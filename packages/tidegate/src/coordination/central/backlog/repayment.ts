// Sends a node's backlog to the shared store, once that answers again. There are three occasions:
//
//   wake        rounds in the background, which are small and pause in between, so that a recovering store keeps up
//   sendAhead   a call for a key is about to be sent, and must find the key's true count
//   close       a limiter closes
//
// The charges of a key may be in flight together, since their order does not matter. A change goes alone.

import { isUnavailable, wasNotRun } from "../../../errors.ts";
import { HOUR_US, SECOND_US } from "../../../platform/time-units.ts";
import { nameOfPart } from "../../../ports/parts.ts";
import type { Outcome, Part, RecordOptions, StoreContext } from "../../../ports/store.ts";
import { BACKGROUND, MAX_QUEUE_MS, waitAtMost } from "../../../ports/timer.ts";
import { createSystemId } from "../../../runtime/system.ts";
import type { Backlog, KeyQueue } from "./backlog.ts";
import {
  type Entry,
  endOf,
  isDoubtful,
  needsRecord,
  reportLoss,
  type Sender,
  toCommand,
} from "./entries.ts";

/** A round of this size takes Redis about a millisecond. */
const ROUND_SIZE = 32;
/** Entries that go ahead of calls may add to a round, up to this total. */
const MAX_IN_FLIGHT = 128;
/** A serverless platform limits the calls of one request. */
const SERVERLESS_ROUND_SIZE = 8;
/** A round looks at this many queues of each rank, in case some belong to a server that is still down. */
const QUEUES_PER_ROUND = 256;

/** The pause after a full round is as long as the round, but at least this. */
const MIN_PAUSE_MS = 5;
/** The pause if little or nothing could be sent. */
const IDLE_PAUSE_MS = 250;
const MAX_CLOSE_US = 3 * SECOND_US;

/** The life of a record, and so the longest second outage after which an unanswered entry can be sent again. */
const RECORD_TTL_US = HOUR_US;
/** A store that is always slow gets a charge for each key several times a second, so those records must not last. */
const SLOW_RECORD_TTL_US = 10 * SECOND_US;

/** A call has ended by this time, unless an edge runtime has cancelled its request. */
const MAX_FLIGHT_US = 2_000 * MAX_QUEUE_MS;

interface Flight {
  readonly startedAt: number;
  /** Resolves with whether the store has answered. */
  readonly ended: Promise<boolean>;
}

export class Repayment {
  readonly #backlog: Backlog;
  readonly #context: Pick<StoreContext, "clock" | "timer">;
  readonly #flights = new Map<Entry, Flight>();
  /** Set from wake() until a round has left the backlog empty. */
  #cancelRound: (() => void) | undefined;
  #closingLimiters = 0;

  constructor(backlog: Backlog, context: Pick<StoreContext, "clock" | "timer">) {
    this.#backlog = backlog;
    this.#context = context;
  }

  /** Call it after adding an entry. */
  wake(sender: Sender): void {
    if (this.#cancelRound === undefined && !sender.isServerless) this.#planIdleRound();
  }

  /** Sends entries of some keys now, as far as there is room. Without timers, a few of other keys come along. */
  sendAhead(sender: Sender, parts: readonly Part[]): void {
    this.#forgetLostFlights();
    for (const queue of this.#queuesOf(parts)) this.#sendQueue(queue, MAX_IN_FLIGHT);
    if (sender.isServerless) this.#sendRound(SERVERLESS_ROUND_SIZE);
  }

  /** Counts the entries of some keys that are waiting to be sent. */
  countUnsent(parts: readonly Part[]): number {
    const entries = this.#queuesOf(parts).flatMap((queue) => queue.entries);
    return entries.filter((entry) => !isDoubtful(entry) && !this.#flights.has(entry)).length;
  }

  /**
   * Sends all entries of some keys, and waits for them until the timeout of their policies. Resolves with whether the
   * store has them all. Returns undefined if there are none.
   */
  flush(sender: Sender, parts: readonly Part[]): Promise<boolean> | undefined {
    const isFlushed = () => this.#queuesOf(parts).every(({ entries }) => entries.every(isDoubtful));
    if (isFlushed()) return undefined;

    const sendAll = async () => {
      do {
        this.sendAhead(sender, parts);
      } while (!isFlushed() && (await this.#awaitProgress(parts)));
    };
    const timeoutMs = Math.min(...parts.map(({ policy }) => policy.timeoutMs));
    return waitAtMost(timeoutMs, this.#context.timer, sendAll()).then(isFlushed);
  }

  /** Sends as much as it can without pauses, even if a circuit is open. The limiter's other entries are lost. */
  async close(sender: Sender): Promise<void> {
    const { clock } = this.#context;
    const deadline = clock.steady() + MAX_CLOSE_US;

    this.#closingLimiters += 1;
    while (!this.#backlog.isEmpty && clock.steady() < deadline) {
      this.#sendRound(MAX_IN_FLIGHT);
      const hasProgress = await waitForAll([...this.#flights.values()]);
      if (!hasProgress) break;
    }
    this.#closingLimiters -= 1;

    this.#backlog.dropAllOf(sender);
    if (this.#backlog.isEmpty) {
      this.#cancelRound?.();
      this.#cancelRound = undefined;
    }
  }

  // Rounds

  /** Its timer does not keep the process alive, because no job waits for an outage to end. */
  #planIdleRound(): void {
    this.#cancelRound = this.#context.timer.after(
      IDLE_PAUSE_MS,
      () => this.#runRound(),
      BACKGROUND,
    );
  }

  async #runRound(): Promise<void> {
    const { clock, timer } = this.#context;
    const round = this.#cancelRound;
    const startedAt = clock.steady();

    this.#sendRound(ROUND_SIZE);
    const flights = [...this.#flights.values()];
    const hasProgress = await waitForAll(flights);
    // The last limiter may have closed meanwhile.
    if (this.#cancelRound !== round) return;

    if (this.#backlog.isEmpty) {
      this.#cancelRound = undefined;
    } else if (hasProgress) {
      const pauseMs = Math.max((clock.steady() - startedAt) / 1_000, MIN_PAUSE_MS);
      this.#cancelRound = timer.after(pauseMs, () => this.#runRound());
    } else {
      this.#planIdleRound();
    }
  }

  #sendRound(maxInFlight: number): void {
    this.#forgetLostFlights();
    if (this.#flights.size >= maxInFlight) return;

    for (const queue of this.#backlog.takeTurns(QUEUES_PER_ROUND)) {
      this.#sendQueue(queue, maxInFlight);
      if (this.#flights.size >= maxInFlight) return;
    }
  }

  // Queues

  #queuesOf(parts: readonly Part[]): KeyQueue[] {
    return parts.map((part) => this.#backlog.queueOf(part)).filter((queue) => queue !== undefined);
  }

  /** Waits for the entries of some keys. If none is in flight, they may be waiting for room, which others must make. */
  #awaitProgress(parts: readonly Part[]): Promise<boolean> {
    const names = new Set(parts.map(nameOfPart));
    const own = [...this.#flights].filter(([entry]) =>
      entry.parts.some((part) => names.has(nameOfPart(part))),
    );
    return waitForAll((own.length > 0 ? own : [...this.#flights]).map(([, flight]) => flight));
  }

  #sendQueue(queue: KeyQueue, maxInFlight: number): void {
    const first = queue.entries[0]!;
    const server = this.#closingLimiters > 0 ? "up" : first.sender.serverOf(first.parts[0]!);
    if (server === "down" || server === "busy") return;

    for (let index = 0; index < queue.entries.length && this.#flights.size < maxInFlight; ) {
      const entry = queue.entries[index]!;
      if (this.#removeIfOutdated(entry)) continue;
      index += 1;

      if (isDoubtful(entry) || this.#flights.has(entry)) continue;
      if (!this.#isNext(entry)) return;
      this.#send(entry, server === "slow" ? SLOW_RECORD_TTL_US : RECORD_TTL_US);
    }
  }

  #removeIfOutdated(entry: Entry): boolean {
    if (this.#flights.has(entry)) return false;

    const { clock } = this.#context;
    const doubtfulSince = entry.kind === "charge" ? entry.doubtfulSince : undefined;
    const lastChance =
      doubtfulSince === undefined ? entry.resendUntil : doubtfulSince + MAX_FLIGHT_US;
    const isTooLate = lastChance !== undefined && clock.steady() >= lastChance;
    if (!isTooLate && endOf(entry) > clock.now()) return false;

    this.#backlog.remove(entry);
    reportLoss(entry, clock.now());
    return true;
  }

  /** Whether an entry may overtake all earlier ones, in the queue of each of its keys. */
  #isNext(entry: Entry): boolean {
    const mustWaitFor = (earlier: Entry) =>
      !isDoubtful(earlier) && (earlier.kind === "change" || entry.kind === "change");
    return this.#queuesOf(entry.parts).every(
      ({ entries }) => entries.find((other) => other === entry || mustWaitFor(other)) === entry,
    );
  }

  // Entries

  #send(entry: Entry, maxTtlUs: number): void {
    const { clock } = this.#context;
    const startedAt = clock.steady();
    const resendUntilBefore = entry.resendUntil;
    if (needsRecord(entry)) {
      entry.record ??= createRecord(endOf(entry) - clock.now(), maxTtlUs);
      entry.resendUntil ??= startedAt + entry.record.ttlUs;
    }

    const onAnswer = (outcome: Outcome) => {
      // Only a record can deny a charge. If the caller has chosen its id, it is that of an attempt that was denied.
      // Otherwise, it is usually the tombstone of a settlement that has cancelled the reservation.
      const wasDeniedBefore =
        entry.kind === "charge" && !entry.take?.isOnce && !outcome.decision.allowed;
      this.#finish(entry, { isDelivered: !wasDeniedBefore });
      return true;
    };
    const onError = (error: unknown) => {
      if (!isUnavailable(error)) {
        this.#finish(entry, { isDelivered: false });
        return true;
      }
      this.#flights.delete(entry);
      if (wasNotRun(error)) entry.resendUntil = resendUntilBefore;
      return false;
    };
    const ended = entry.sender.send(toCommand(entry, clock.now())).then(onAnswer, onError);
    this.#flights.set(entry, { startedAt, ended });
  }

  /** If the store has rejected a request's id, as after its reuse, the units are sent again without it. */
  #finish(entry: Entry, { isDelivered }: { isDelivered: boolean }): void {
    this.#flights.delete(entry);
    if (!this.#backlog.has(entry)) return;

    if (!isDelivered && entry.kind === "charge" && entry.take !== undefined) {
      this.#backlog.dissolve(entry);
      return;
    }
    this.#backlog.remove(entry);
    if (!isDelivered) reportLoss(entry, this.#context.clock.now());
  }

  #forgetLostFlights(): void {
    const now = this.#context.clock.steady();
    for (const [entry, { startedAt }] of this.#flights) {
      if (now - startedAt < MAX_FLIGHT_US) return;
      this.#flights.delete(entry);
    }
  }
}

/** Resolves when all flights have ended, with whether the store has answered any. */
async function waitForAll(flights: readonly Flight[]): Promise<boolean> {
  const answered = await Promise.all(flights.map(({ ended }) => ended));
  return answered.includes(true);
}

/** A record need not outlast the units that it protects. */
function createRecord(lifeUs: number, maxTtlUs: number): RecordOptions {
  return {
    id: createSystemId(),
    ttlUs: Math.min(Math.max(Math.ceil(lifeUs), SECOND_US), maxTtlUs),
  };
}
