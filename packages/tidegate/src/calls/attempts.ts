// One attempt of schedule() to get a turn: reserves, and waits until the slot of a leaky bucket is due.

import { hasTrait } from "../algorithms/algorithms.ts";
import { createBlocked, type Decision } from "../decisions/decision.ts";
import type {
  CheckRequest,
  LimitDescription,
  Limiter,
  PolicyDescription,
  Reservation,
} from "../limiter.ts";
import { IS_WORKER } from "../platform/node-module.ts";
import { listOf, type ReserveHints } from "../policy/request.ts";
import type { Clock } from "../ports/clock.ts";
import type { Timer } from "../ports/timer.ts";
import type { Job, OpenJobs } from "./open-jobs.ts";
import type { Reservations } from "./reservations.ts";
import { type Gap, gapsOf, Spacing } from "./spacing.ts";
import type { WaitQueues } from "./wait-queues.ts";

export type ScheduleCalls = Reservations & Pick<Limiter, "peek" | "describe">;

export interface ScheduleTime {
  readonly timer: Timer;
  readonly clock: Clock;
}

/** A job that was held back for longer peeks for a block again. After shorter waits, that would lower the rate. */
const FRESH_PEEK_US = 100_000;

export class Attempts {
  readonly #calls: ScheduleCalls;
  readonly #timer: Timer;
  readonly #clock: Clock;
  readonly #jobs: OpenJobs;
  readonly #queues: WaitQueues;
  readonly #spacing: Spacing;

  constructor(
    calls: ScheduleCalls,
    { timer, clock }: ScheduleTime,
    jobs: OpenJobs,
    queues: WaitQueues,
  ) {
    this.#calls = calls;
    this.#timer = timer;
    this.#clock = clock;
    this.#jobs = jobs;
    this.#queues = queues;
    this.#spacing = new Spacing(timer);
  }

  /** Reserves, and waits for the delay. If the turn cannot be used, gives it back. */
  async ask(job: Job, hints?: ReserveHints): Promise<Decision> {
    const { signal, ttl } = job.options;
    const late = Number.isFinite(job.untilUs) ? await this.#findLate(job) : undefined;
    if (late !== undefined) return late;
    this.#jobs.throwIfCancelled(job);
    const askedUs = this.#clock.now();
    const reservation = await this.#calls.reserve(
      job.requests,
      signal ? { ttl, signal } : { ttl },
      hints,
    );
    if (!reservation.allowed) return reservation;
    this.#jobs.keep(job, reservation);
    let decision: Decision | undefined;
    try {
      const delayed = reservation.delayMs === 0 ? reservation : await this.#delay(job, reservation);
      // In a Worker, the clock stands still while code runs, and a timer ends with its request.
      const gaps = delayed.allowed && !IS_WORKER ? gapsOf(reservation, this.#describe) : [];
      const dueUs = askedUs + 1_000 * reservation.delayMs;
      decision = gaps.length === 0 ? delayed : await this.#space(job, reservation, gaps, dueUs);
      return decision;
    } finally {
      if (decision !== reservation) await this.#jobs.settle(reservation);
    }
  }

  /**
   * Returns a denial if a leaky bucket's next turn is later than `maxWait`. It peeks first, because a slot in the
   * queue cannot be given back: requests that took one in vain would keep it full.
   */
  async #findLate(job: Job): Promise<Decision | undefined> {
    const peek = (request: CheckRequest) => {
      const limits = this.limitsOf(request);
      // A client may not have the policy yet. If the request is wrong, `reserve` reports that.
      if (limits.length === 0) return this.#calls.peek(request).catch(() => undefined);
      // A client describes the limits of a request only after the first answer for them.
      const all = [limits, request.limits ?? []].flat().filter(Boolean);
      return hasTrait(all, "delays") ? this.#calls.peek(request) : undefined;
    };
    const peeks = await Promise.all(listOf(job.requests).map(peek));
    const late = peeks.find((peek) => peek && peek.delayMs > Math.max(this.leftMs(job), 0));
    return late && denialOf({ ...late, retryAfterMs: late.delayMs });
  }

  /** Returns the reservation after its delay, or a denial if that is too long or a key was blocked meanwhile. */
  async #delay(job: Job, reservation: Reservation): Promise<Decision> {
    const { waiter } = job;
    const { delayMs, parts = [reservation] } = reservation;
    const index = parts.findIndex((part) => part?.delayMs === delayMs);
    const denial = denialOf({ ...parts[index]!, retryAfterMs: delayMs });
    if (delayMs > this.leftMs(job)) return denial;
    if (waiter.queue !== undefined) this.#queues.join(waiter, waiter.names[index]!).denial = denial;
    await this.#sleep(job, delayMs);
    return this.#unlessBlocked(reservation);
  }

  /** Returns the reservation once no late job holds it back, or a denial if `maxWait` ends or a key is blocked. */
  async #space(job: Job, reservation: Reservation, gaps: Gap[], dueUs: number): Promise<Decision> {
    const due = this.#spacing.join(gaps, job.waiter.wake);
    try {
      const gap = due.heldBy();
      if (gap !== undefined) {
        const sinceUs = this.#clock.now();
        const leftMs = Math.max(Math.ceil(this.leftMs(job)), 0);
        // The bound keeps a process that is always late from collecting jobs without end.
        const boundMs = Math.max(...gaps.map(({ queueMs }) => queueMs));
        await this.#sleep(job, Math.min(leftMs, boundMs), () => !due.heldBy());
        const part = reservation.parts?.[gap.index] ?? reservation;
        if (leftMs < boundMs && due.heldBy())
          return denialOf({ ...part, retryAfterMs: Math.ceil(gap.ms) });
        const isFresh = this.#clock.now() - sinceUs < FRESH_PEEK_US;
        const decision = isFresh ? reservation : await this.#unlessBlocked(reservation);
        if (!decision.allowed) return decision;
      }
      job.onStart = () => due.leave((this.#clock.now() - dueUs) / 1_000);
      return reservation;
    } finally {
      if (job.onStart === undefined) due.leave(0);
    }
  }

  /** Waits for `ms`, or until the job is woken and `isReady`. Throws if it is cancelled. */
  async #sleep(job: Job, ms: number, isReady?: () => boolean): Promise<void> {
    let isOver = false;
    const cancel = this.#timer.after(ms, () => {
      isOver = true;
      job.waiter.wake();
    });
    try {
      while (!isOver && !isReady?.()) {
        this.#jobs.throwIfCancelled(job);
        await job.waiter.pause(this.#timer);
      }
    } finally {
      cancel();
    }
  }

  async #unlessBlocked(reservation: Reservation): Promise<Decision> {
    // Only a blocked key is denied a cost of 0.
    const peek = (request: CheckRequest) =>
      this.#calls.peek({ ...request, cost: 0 }).catch(() => undefined);
    const peeks = await Promise.all(reservation.requests.map(peek));
    const blocked = peeks.find((peek) => peek?.allowed === false);
    return blocked === undefined ? reservation : { ...denialOf(blocked), parts: peeks };
  }

  leftMs({ untilUs }: Job): number {
    return (untilUs - this.#clock.now()) / 1_000;
  }

  limitsOf(request: CheckRequest): readonly LimitDescription[] {
    return this.#describe(request)?.limits ?? [];
  }

  readonly #describe = (request: CheckRequest): PolicyDescription | undefined => {
    try {
      return this.#calls.describe(request.policy!, request.key, request);
    } catch {
      // A client may not have the policy yet. Other errors come from `reserve`.
      return undefined;
    }
  };
}

/** Returns a denial with the numbers of a decision, and nothing else of it. */
export function denialOf(decision: Decision): Decision {
  const { policy, key, limitName, limit, remaining, retryAfterMs, resetAfterMs, source } = decision;
  return {
    ...createBlocked(policy, key, { retryMs: 0, leftMs: 0 }),
    limitName,
    limit,
    remaining,
    retryAfterMs,
    resetAfterMs,
    source,
    ...(decision.onlyHeld && { onlyHeld: true }),
  };
}
