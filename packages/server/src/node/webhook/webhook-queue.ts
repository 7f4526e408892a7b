// Sends the webhooks of a node, and retries those that fail. A check only adds a message to this bounded queue, so a
// slow receiver never delays a request.

import { drawBytes, type Logger, type Timers, within } from "tidegate-control/base";
import { seldom } from "../../telemetry/fault-log.ts";
import {
  type DeliveryFailure,
  deliver,
  type Receiver,
  type WebhookMessage,
} from "./webhook-message.ts";

const SECOND_MS = 1_000;
const MINUTE_MS = 60 * SECOND_MS;
const HOUR_MS = 60 * MINUTE_MS;

/** A message takes about 1 kB. If the queue is full, a new one is dropped. */
export const MAX_WAITING = 10_000;
const MAX_IN_FLIGHT = 8;
/** The wait after each failed attempt. The last one repeats. */
const BACKOFF_MS = [5 * SECOND_MS, 30 * SECOND_MS, 5 * MINUTE_MS, 30 * MINUTE_MS, 2 * HOUR_MS];
/** Each wait is up to this fraction longer, so that the retries of an outage do not all come at once. */
const JITTER = 0.2;
export const MAX_AGE_MS = 72 * HOUR_MS;
/** If the receiver is down or overloaded, all messages wait this long, or as long as its Retry-After demands. */
const PAUSE_MS = 5 * SECOND_MS;
const MAX_PAUSE_MS = HOUR_MS;
const OVERLOAD_STATUSES = [429, 502, 503, 504];
const HTTP_GONE = 410;
const CLOSE_TIMEOUT_MS = 2 * SECOND_MS;

interface QueueOptions {
  readonly receiver: Receiver;
  readonly timers: Timers;
  readonly logger: Logger;
  /** Receives the present problem, or none. */
  readonly report: (problems: readonly string[]) => void;
}

interface Entry {
  readonly message: WebhookMessage;
  failures: number;
  /** Undefined while the message is ready or in flight. */
  retryAtMs: number | undefined;
}

export class WebhookQueue {
  /** `failed` counts attempts, and the others count messages. */
  readonly counts = { delivered: 0, failed: 0, dropped: 0 };
  /** Set once the receiver has answered 410, by which it asks for no more webhooks. */
  isGone = false;

  readonly #options: QueueOptions;
  /** All messages that are not delivered yet, by id. */
  readonly #entries = new Map<string, Entry>();
  /** The entries that wait only for a free connection, oldest first. */
  readonly #ready = new Set<Entry>();
  readonly #inFlight = new Set<Promise<void>>();
  readonly #closing = new AbortController();
  readonly #stopTimer: () => void;
  readonly #logDrop: (fields: object) => void;
  #pausedUntilMs = 0;
  #hasProblem = false;

  constructor(options: QueueOptions) {
    const { timers, logger } = options;
    this.#options = options;
    this.#stopTimer = timers.every(SECOND_MS, () => this.#retryDue());
    this.#logDrop = seldom(timers, (fields: object, leftOut) => {
      logger.error({ ...fields, leftOut }, "a webhook was dropped");
    });
  }

  get size(): number {
    return this.#entries.size;
  }

  listWaiting(): WebhookMessage[] {
    return Array.from(this.#entries.values(), ({ message }) => message);
  }

  /** Does nothing if a message with the same id is waiting. */
  add(message: WebhookMessage): void {
    if (this.#entries.has(message.id)) return;
    if (this.#entries.size >= MAX_WAITING) {
      this.#drop(message, `${MAX_WAITING} webhooks are waiting already`);
      return;
    }

    const entry = { message, failures: 0, retryAtMs: undefined };
    this.#entries.set(message.id, entry);
    this.#ready.add(entry);
    // The caller is a check, which should not pay for the start of a request.
    this.#options.timers.afterTick(() => this.#sendReady());
  }

  /** Gives the waiting messages a last attempt, for two seconds at most. */
  async close(): Promise<void> {
    this.#stopTimer();
    this.#pausedUntilMs = 0;
    for (const entry of this.#entries.values()) {
      if (entry.retryAtMs !== undefined) this.#makeReady(entry);
    }
    this.#sendReady();

    if (this.#inFlight.size > 0) await within(CLOSE_TIMEOUT_MS, this.#options.timers, this.#idle());
    this.#closing.abort();
  }

  async #idle(): Promise<void> {
    while (this.#inFlight.size > 0) await Promise.all(this.#inFlight);
  }

  #retryDue(): void {
    const { timers, report } = this.#options;
    const nowMs = timers.now();
    const oldestAt = timers.timestamp(MAX_AGE_MS);

    let isFailing = this.isGone;
    for (const entry of this.#entries.values()) {
      if (entry.message.at < oldestAt) {
        this.#remove(entry);
        this.#drop(entry.message, "it could not be delivered within three days");
        continue;
      }
      if (entry.retryAtMs !== undefined && entry.retryAtMs <= nowMs) this.#makeReady(entry);
      if (entry.failures > 0) isFailing = true;
    }

    if (this.#hasProblem && !isFailing) {
      this.#hasProblem = false;
      report([]);
    }
    this.#sendReady();
  }

  #makeReady(entry: Entry): void {
    entry.retryAtMs = undefined;
    this.#ready.add(entry);
  }

  #sendReady(): void {
    const isPaused = this.#options.timers.now() < this.#pausedUntilMs;
    if (isPaused || this.isGone || this.#closing.signal.aborted) return;

    for (const entry of this.#ready) {
      if (this.#inFlight.size >= MAX_IN_FLIGHT) return;
      this.#ready.delete(entry);

      const attempt = this.#attempt(entry).then(() => {
        this.#inFlight.delete(attempt);
        this.#sendReady();
      });
      this.#inFlight.add(attempt);
    }
  }

  async #attempt(entry: Entry): Promise<void> {
    const { receiver, timers } = this.#options;
    const { signal } = this.#closing;
    const failure = await deliver(entry.message, receiver, { timers, signal });
    if (signal.aborted) return;

    if (failure === undefined) {
      this.counts.delivered += 1;
      this.#remove(entry);
    } else {
      this.counts.failed += 1;
      this.#backOff(entry, failure);
      this.#reportFailure(failure);
    }
  }

  #backOff(entry: Entry, { status, retryAfterMs = 0 }: DeliveryFailure): void {
    const nowMs = this.#options.timers.now();
    const demandedMs = Math.min(retryAfterMs, MAX_PAUSE_MS);

    const backoffMs = BACKOFF_MS[Math.min(entry.failures, BACKOFF_MS.length - 1)]!;
    const random = drawBytes(1).readUint8() / 256;
    entry.retryAtMs = nowMs + Math.max(demandedMs, backoffMs * (1 + JITTER * random));
    entry.failures += 1;

    if (status === undefined || OVERLOAD_STATUSES.includes(status)) {
      this.#pausedUntilMs = Math.max(this.#pausedUntilMs, nowMs + Math.max(PAUSE_MS, demandedMs));
    }
  }

  /** Only the first failure of an outage is reported, so that the log has one line for it. */
  #reportFailure({ status, reason }: DeliveryFailure): void {
    const { report } = this.#options;
    if (status === HTTP_GONE) {
      this.isGone = true;
      report(["webhook.url has answered 410 Gone, so no webhooks are sent until a restart"]);
    } else if (!this.#hasProblem) {
      report([`a webhook to webhook.url has failed, and will be retried: ${reason}`]);
    }
    this.#hasProblem = true;
  }

  #remove(entry: Entry): void {
    this.#entries.delete(entry.message.id);
    this.#ready.delete(entry);
  }

  #drop({ id }: WebhookMessage, reason: string): void {
    this.counts.dropped += 1;
    this.#logDrop({ id, reason });
  }
}
