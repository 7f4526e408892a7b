// Calls the application's adapter. It gives each call a time limit, validates its result, and turns any failure into
// the error of an outage.
//
// An adapter does not show when its driver connects, and connecting must not use up the timeout of a check. So the
// connection counts as opening until the next result: at the first call, after a long idle time, and in a trial after
// an outage. The timeouts of the callers begin after that.

import { unavailable } from "../../errors.ts";
import { withResolvers } from "../../platform/es2024.ts";
import { messageOf } from "../../platform/message-of.ts";
import { SECOND_US } from "../../platform/time-units.ts";
import type { SteadyClock } from "../../ports/clock.ts";
import { afterSteps } from "../../ports/timer.ts";
import { systemTimer } from "../../runtime/system.ts";
import { validateEntry, validateWritten } from "./adapter-results.ts";
import type { Change, Entry, KeyValueDatabase } from "./database.ts";

/** A driver may never answer. It is safe to go on without the answer, because every write is conditional. */
export const CALL_LIMIT_MS = 1_000;
const CONNECT_LIMIT_MS = 3_000;
/** Further calls wait here, and not in the driver's pool, where their time limit would run out. */
export const MAX_CALLS_IN_FLIGHT = 64;
/** HTTP agents and proxies close a connection after five idle seconds or more. */
const IDLE_US = 4 * SECOND_US;

interface Opening {
  readonly limitMs: number;
  readonly ended: Promise<void>;
  end(): void;
}

export class DatabaseClient {
  readonly #database: KeyValueDatabase;
  readonly #clock: SteadyClock;
  /** The result of the last call that has ended. */
  #health: "unknown" | "up" | "down" = "unknown";
  #opening: Opening | undefined;
  #openedAt = Number.NEGATIVE_INFINITY;
  #lastResultAt = 0;
  #callsInFlight = 0;
  /** Each function starts a call that waits for a free place. */
  readonly #waiting: (() => void)[] = [];

  constructor(database: KeyValueDatabase, clock: SteadyClock) {
    this.#database = database;
    this.#clock = clock;
  }

  /** Defined while the connection counts as opening. */
  get connecting(): Promise<void> | undefined {
    return this.#opening?.ended;
  }

  /** When that has last ended, in microseconds on the steady clock. */
  get openedAt(): number {
    return this.#openedAt;
  }

  /** Call it when new work arrives, and follow it with a `get`. */
  noticeConnecting(): void {
    if (this.#opening !== undefined) return;

    const isIdle = this.#callsInFlight === 0 && this.#clock.steady() - this.#lastResultAt > IDLE_US;
    if (this.#health === "unknown") this.#beginOpening(CONNECT_LIMIT_MS);
    else if (this.#health === "up" && isIdle) this.#beginOpening(CALL_LIMIT_MS);
  }

  /** After a failure, gives the next call the time to connect. */
  reconnect(): void {
    if (this.#health === "down") this.#health = "unknown";
  }

  get(key: string): Promise<Entry | undefined> {
    const read = async () => this.#database.get(key);
    // A pool may hand out a connection that was closed meanwhile. A read changes nothing, so it gets a second try.
    return this.#call(() => read().catch(read).then(validateEntry));
  }

  /** A write that failed may have arrived nevertheless, so it is never repeated. */
  compareAndSet(key: string, change: Change): Promise<Entry | boolean> {
    const write = async () => this.#database.compareAndSet(key, change);
    return this.#call(() => write().then((result) => validateWritten(result, change.value)));
  }

  async #call<Result>(start: () => Promise<Result>): Promise<Result> {
    if (this.#callsInFlight < MAX_CALLS_IN_FLIGHT) this.#callsInFlight += 1;
    else await new Promise<void>((resolve) => this.#waiting.push(resolve));

    const limitMs = this.#opening?.limitMs ?? CALL_LIMIT_MS;
    const { promise, resolve, reject } = withResolvers<Result>();
    const cancelTimer = afterSteps(systemTimer, limitMs, () => {
      reject(new Error(`no answer within ${limitMs} ms`));
    });

    start().then(resolve, reject);
    try {
      const result = await promise;
      this.#health = "up";
      return result;
    } catch (cause) {
      this.#health = "down";
      throw databaseError(messageOf(cause), cause);
    } finally {
      cancelTimer();
      this.#endCall();
    }
  }

  #beginOpening(limitMs: number): void {
    const { promise, resolve } = withResolvers<void>();
    this.#opening = { limitMs, ended: promise, end: resolve };
  }

  #endCall(): void {
    // A waiting call takes over the place.
    const startNext = this.#waiting.shift();
    if (startNext === undefined) this.#callsInFlight -= 1;
    else startNext();

    this.#lastResultAt = this.#clock.steady();
    if (this.#opening === undefined) return;

    this.#opening.end();
    this.#opening = undefined;
    this.#openedAt = this.#lastResultAt;
  }
}

export function databaseError(reason: string, cause?: unknown): Error {
  return unavailable(`the database of keyValueStore() has failed: ${reason}`, reason, cause);
}
