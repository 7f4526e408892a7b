// Announces a node to the shared store about once a second. The store's answer shows how many nodes have each policy.
//
//   resting ── start() ──► announce ──► the answer, or none ──► wait for the rest of a second ──► announce ──► …
//      ▲────────── stop(), or the node is idle ─────────────────────┘

import type { Random } from "../../../ports/random.ts";
import type { RemoteStore, RosterCounts } from "../../../ports/shared-store.ts";
import { BACKGROUND } from "../../../ports/timer.ts";
import type { Timing } from "../queue/cohort-context.ts";
import { type TimedCall, withinTimeout } from "../queue/timed-call.ts";
import { type Member, type NodesByPolicy, sumByPolicy } from "./member.ts";
import { ANNOUNCE_MS, GONE_MS, MIN_JITTER } from "./node-count.ts";

/** A client that the application provides may queue an announcement for long, or lose its answer. */
const ANSWER_TIMEOUT_MS = 30_000;
/** If the store has `restsWhenIdle`, a node rests after this many announcements without a request. */
const MAX_IDLE_ANNOUNCEMENTS = 6;

export interface HeartbeatOptions extends Timing {
  readonly store: RemoteStore;
  /** The node's id, and the names of its policies. */
  readonly member: Member;
  readonly random: Random;
}

/** Whether a limiter finds the store unreachable. Announcements are then skipped. */
export type IsDown = () => boolean;

/** One announcement, as the owner of the heartbeat follows it. */
export interface Round {
  /** In microseconds. */
  readonly askedAt: number;
  /** @param answer undefined if the announcement was skipped or has failed. */
  receive(answer: NodesByPolicy | undefined): void;
}

export class Heartbeat {
  readonly #options: HeartbeatOptions;
  readonly #beginRound: () => Round;
  #isRunning = false;
  #idleAnnouncements = 0;
  /** Several limiters share a heartbeat. The one with the latest request has the best view of the store. */
  #isDown: IsDown | undefined;
  /** Cancels the present step of the loop: the wait for the next announcement, or for an answer. */
  #cancelStep: (() => void) | undefined;

  constructor(options: HeartbeatOptions, beginRound: () => Round) {
    this.#options = options;
    this.#beginRound = beginRound;
  }

  get isRunning(): boolean {
    return this.#isRunning;
  }

  /** Waits for a microtask, so that the first announcement has all policies of a new limiter. */
  start(): void {
    this.#isRunning = true;

    let isCancelled = false;
    this.#cancelStep = () => {
      isCancelled = true;
    };
    Promise.resolve().then(() => {
      if (!isCancelled) this.#announce();
    });
  }

  stop(): void {
    this.#isRunning = false;
    this.#cancelStep?.();
  }

  recordRequest(isDown: IsDown): void {
    this.#isDown = isDown;
    this.#idleAnnouncements = 0;
  }

  #announce(): void {
    const round = this.#beginRound();
    if (this.#isDown?.()) this.#endRound(round, undefined);
    else this.#awaitAnswer(round, this.#send());
  }

  #send(): TimedCall<RosterCounts> {
    const { store, member } = this.#options;
    const { id, roster } = member;
    return withinTimeout(ANSWER_TIMEOUT_MS, this.#options, () =>
      store.announce(id, GONE_MS, roster),
    );
  }

  async #awaitAnswer(round: Round, announcement: TimedCall<RosterCounts>): Promise<void> {
    let isCancelled = false;
    this.#cancelStep = () => {
      isCancelled = true;
      announcement.end(new Error("the limiter was closed"));
    };

    const answer = await announcement.answer.then(sumByPolicy).catch(() => undefined);
    if (!isCancelled) this.#endRound(round, answer);
  }

  #endRound(round: Round, answer: NodesByPolicy | undefined): void {
    const { store, clock } = this.#options;
    round.receive(answer);

    this.#idleAnnouncements += 1;
    if (store.restsWhenIdle && this.#idleAnnouncements >= MAX_IDLE_ANNOUNCEMENTS) {
      this.#isRunning = false;
      return;
    }

    // An answer ages from the time of its request, so the interval begins there too. Otherwise, the answers of a busy
    // store would expire before the next ones arrive. "hybrid" would then send it every request, and keep it busy.
    const elapsedMs = answer === undefined ? 0 : (clock.now() - round.askedAt) / 1_000;
    this.#announceLater(elapsedMs);
  }

  /** @param elapsedMs the part of the interval that has already passed. */
  #announceLater(elapsedMs: number): void {
    const { timer, random } = this.#options;
    const jitter = MIN_JITTER + (1 - MIN_JITTER) * random.next();
    const delayMs = Math.max(Math.ceil(ANNOUNCE_MS * jitter - elapsedMs), 1);
    this.#cancelStep = timer.after(delayMs, () => this.#announce(), BACKGROUND);
  }
}
