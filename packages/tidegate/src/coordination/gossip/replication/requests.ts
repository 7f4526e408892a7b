// Decides when a node may send a gossip request, which asks a peer for its counts, and tracks the unanswered ones.
// Four rules keep the requests from piling up:
//
// - Across peers: while a large answer is in flight, the next peer waits.             request-queue.ts
// - For one peer: if its answers are slow, it gets one request at a time.             congestion.ts
// - A peer whose counts need several messages gets a bounded number of follow-ups.    followUp()
// - Extra requests between two rounds skip a peer that was just asked.                isWaitingFor()
//
// The answer to a request is an "ack". A peer that has asked us may also answer our ack, with a "push" of its counts.
// A node may answer under another address than the one that was asked. Answers are recorded under the asked one.

import type { Timer } from "../../../ports/timer.ts";
import type { CheckedGossip } from "../gossip-options.ts";
import { Congestion } from "./congestion.ts";
import { ExpectedAnswers } from "./expected-answers.ts";
import { RequestQueue } from "./request-queue.ts";

export interface RequestsOptions {
  readonly gossip: Pick<CheckedGossip, "intervalMs" | "fanout">;
  readonly timer: Timer;
  /** The steady clock, in microseconds. */
  readonly steady: () => number;
  readonly send: (address: string) => void;
  /** Whether a request must be sent even to a congested peer. */
  readonly isUrgent: (address: string, now: number) => boolean;
}

/** The longest wait for an answer before the next peer is asked. */
const MAX_TIMEOUT_ROUNDS = 2;

/** The number of follow-up requests to one peer in a round. */
const MAX_FOLLOW_UPS = 16;

/** After this time, an unanswered request no longer holds back a new one. */
const ASK_AGAIN_US = 50_000;

export class Requests {
  /** Shows whether a large answer is in flight. */
  readonly #answers: ExpectedAnswers;
  /** Passes the addresses of a round to `ask()`, at its own pace. */
  readonly #queue: RequestQueue;
  readonly #options: RequestsOptions;
  readonly #congestion = new Congestion();

  // By address. Each round clears both, because some peers never answer.
  readonly #lastAskedAt = new Map<string, number>();
  readonly #followUpCounts = new Map<string, number>();

  constructor(options: RequestsOptions) {
    const { gossip, timer, steady } = options;
    this.#options = options;
    this.#answers = new ExpectedAnswers({
      steady,
      timeoutMs: gossip.intervalMs / gossip.fanout,
      maxTimeoutMs: MAX_TIMEOUT_ROUNDS * gossip.intervalMs,
    });
    this.#queue = new RequestQueue({
      timer,
      answers: this.#answers,
      send: (address) => this.ask(address),
    });
  }

  startRound(now: number): void {
    this.#followUpCounts.clear();
    this.#lastAskedAt.clear();
    this.#congestion.forgetIdlePeers(now);
  }

  // The queue of a round, which asks its partners one after another.

  /** Asks the partners of a round, in order. Requests that remain from the round before are dropped. */
  queueRound(addresses: readonly string[], roundMs: number): void {
    this.#queue.start(addresses, roundMs);
  }

  /** Adds partners to the present round. */
  enqueue(addresses: readonly string[]): void {
    this.#queue.add(addresses);
  }

  /** Goes on with the round. Call it once an answer has been handled, so that its follow-ups go first. */
  continueRound(): void {
    this.#queue.sendNext();
  }

  /** Drops the requests that are still queued. */
  stop(): void {
    this.#queue.stop();
  }

  // Single requests, which bypass the queue.

  /** Sends a request, unless the peer is congested. The queue waits for its answer. */
  ask(address: string): void {
    if (this.#isHeldBack(address)) return;

    this.#answers.expect(address);
    this.markJustAsked(address);
    this.#send(address);
  }

  /** Like `ask()`, for an address that may well not answer. Nothing waits for it. */
  probe(address: string): void {
    if (this.#isHeldBack(address)) return;
    this.#send(address);
  }

  /** Like `ask()`, unless the peer has had all its follow-ups in this round. */
  followUp(address: string): void {
    const count = this.#followUpCounts.get(address) ?? 0;
    if (count >= MAX_FOLLOW_UPS) return;

    this.#followUpCounts.set(address, count + 1);
    this.ask(address);
  }

  // Answers.

  get isLargeAnswerInFlight(): boolean {
    return this.#answers.isLargeOneInFlight;
  }

  /** Makes the queue wait for a peer's push, as for an ack. */
  expectPush(address: string): void {
    this.#answers.expect(address);
  }

  recordPush(address: string, bytes: number): void {
    this.#answers.record(address, bytes);
  }

  /** Ends a request: the queue, the congestion control and `isWaitingFor()` all learn of its answer. */
  recordAck(address: string, ack: { roundTripUs: number; bytes: number }, now: number): void {
    this.#answers.record(address, ack.bytes);
    this.#congestion.recordAnswer(address, ack, now);
    this.#lastAskedAt.delete(address);
  }

  /** Makes `isWaitingFor()` true until the peer answers, for at most ASK_AGAIN_US. */
  markJustAsked(address: string): void {
    this.#lastAskedAt.set(address, this.#options.steady());
  }

  isWaitingFor(address: string): boolean {
    const since = this.#lastAskedAt.get(address);
    return since !== undefined && this.#options.steady() - since < ASK_AGAIN_US;
  }

  #isHeldBack(address: string): boolean {
    const now = this.#options.steady();
    return !this.#options.isUrgent(address, now) && this.#congestion.holdsBack(address, now);
  }

  #send(address: string): void {
    this.#congestion.recordRequest(address, this.#options.steady());
    this.#options.send(address);
  }
}
