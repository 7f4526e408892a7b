// Tells a slow server from a dead one, by the answers that arrive after their timeout.
//
// A Redis that is 80 ms away misses each timeout of 50 ms, so its circuit breaker opens as in an outage. But background
// calls have a longer timeout and can go on, and the operator needs another remedy: a longer timeout, not a restart.
//
// An answer is *late* if it misses its timeout. It is *slow* if it still meets that of background calls. There are two
// independent pieces of evidence:
//
//                         shows that            grows by             is cleared by
//   the last slow answer  the server is alive   each slow answer     a success, a reset, an error, or its age
//   the late streak       the problem lasts     each late answer     a success or a reset

import { MAX_TIMEOUT_MS } from "../../../policy/policy-settings.ts";
import type { Clock } from "../../../ports/clock.ts";
import { MAX_PROBE_DELAY_MS } from "./probe-schedule.ts";

/** With fewer late answers in a row, the server may only have stalled for a moment. */
const MIN_LATE_IN_A_ROW = 5;
/** A slow answer proves for this long that the server is alive. By then, the next probe has its answer. */
const PROOF_OF_LIFE_US = 1_000 * (MAX_PROBE_DELAY_MS + MAX_TIMEOUT_MS);

export class Slowness {
  readonly #timeoutMs: number;
  readonly #clock: Clock;
  /** The latest answer that was too late for a request, but in time for a background call. */
  #slowAnswer: { readonly atUs: number; readonly tookMs: number } | undefined;
  readonly #lateStreak = new LateStreak();
  #wasEverInTime = false;

  constructor(timeoutMs: number, clock: Clock) {
    this.#timeoutMs = timeoutMs;
    this.#clock = clock;
  }

  /** The round trip of a slow server; undefined if the server is fast enough, or dead. */
  get roundTripMs(): number | undefined {
    if (this.#slowAnswer === undefined) return undefined;

    // The clock may have been set back.
    const ageUs = Math.abs(this.#clock.now() - this.#slowAnswer.atUs);
    return ageUs < PROOF_OF_LIFE_US ? this.#slowAnswer.tookMs : undefined;
  }

  /** Whether the late answer to a call that began at this time shows lasting slowness. */
  isConfirmedBy(startedAtUs: number): boolean {
    return this.#lateStreak.isConfirmedBy(startedAtUs);
  }

  recordLateAnswer(tookMs: number, nowUs: number): void {
    const isSlow = tookMs > this.#timeoutMs && tookMs <= MAX_TIMEOUT_MS;
    if (isSlow) this.#slowAnswer = { atUs: nowUs, tookMs };
    this.#lateStreak.add(nowUs);
  }

  /**
   * The first calls to a distant server can open the circuit before any of them is answered. Until then, the round trip
   * that was measured while connecting stands in for an answer.
   */
  assumeRoundTrip(tookMs: number): void {
    if (this.#wasEverInTime || tookMs <= this.#timeoutMs) return;
    this.#slowAnswer ??= { atUs: this.#clock.now(), tookMs };
  }

  recordSuccess(): void {
    this.#wasEverInTime = true;
    this.reset();
  }

  /** An error other than a timeout shows that the server is not merely slow. */
  recordError(): void {
    this.#slowAnswer = undefined;
  }

  reset(): void {
    this.#lateStreak.clear();
    this.#slowAnswer = undefined;
  }
}

/** The late answers since the last one in time. */
class LateStreak {
  #length = 0;
  #firstAtUs = 0;

  add(nowUs: number): void {
    if (this.#length === 0) this.#firstAtUs = nowUs;
    this.#length += 1;
  }

  /**
   * After an outage, a client sends all the calls that it has queued, and all are answered late. So only a call that
   * began after the first late answer confirms the streak.
   */
  isConfirmedBy(startedAtUs: number): boolean {
    return this.#length >= MIN_LATE_IN_A_ROW && startedAtUs >= this.#firstAtUs;
  }

  clear(): void {
    this.#length = 0;
  }
}
