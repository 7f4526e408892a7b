// Keeps the jobs of a leaky bucket apart after a busy moment. The store spaces their slots, but a process that was busy
// finds several slots due at once. So a job that starts late holds back the next job of its key.

import { isCounted } from "../decisions/decision.ts";
import type { CheckRequest, PolicyDescription, Reservation } from "../limiter.ts";
import { costOf } from "../policy/limit-set.ts";
import { BACKGROUND, type Timer } from "../ports/timer.ts";
import { Waiter, WaitQueues } from "./wait-queues.ts";

/** The share by which a gap may shrink. Without it, each late timer would lower the rate for good. */
const TOLERANCE = 0.1;

/** The time that a job takes in one leaky bucket. */
export interface Gap {
  readonly name: string;
  /** The position of its request in the reservation. */
  readonly index: number;
  readonly ms: number;
  /** The time of the bucket's whole queue. */
  readonly queueMs: number;
}

/** A job whose slot is due, in the wait queues of its leaky buckets. */
export interface DueJob {
  /** Returns a gap in which an earlier job holds this one back. */
  heldBy(): Gap | undefined;
  /** @param lateMs how long after its slot the job starts; 0 if it does not start. */
  leave(lateMs: number): void;
}

/** Returns the gaps of a reservation, except those that are too short for a timer. */
export function gapsOf(
  reservation: Reservation,
  describe: (request: CheckRequest) => PolicyDescription | undefined,
): Gap[] {
  const gaps: Gap[] = [];
  if (!isCounted(reservation)) return gaps;
  for (const [index, request] of reservation.requests.entries()) {
    const policy = describe(request);
    if (policy === undefined || policy.shadow) continue;
    for (const limit of policy.limits) {
      if (limit.algorithm !== "leaky-bucket") continue;
      const name = JSON.stringify([policy.name, limit.name, request.key]);
      const ms = (costOf(limit, request.cost) * limit.windowMs) / limit.limit;
      if (ms >= 2) gaps.push({ name, index, ms, queueMs: limit.windowMs });
    }
  }
  return gaps;
}

export class Spacing {
  readonly #queues = new WaitQueues();
  readonly #timer: Timer;
  #arrivals = 0;

  constructor(timer: Timer) {
    this.#timer = timer;
  }

  /** @param wake is called when the job comes first in one of its queues. */
  join(gaps: readonly Gap[], wake: () => void): DueJob {
    const queues = this.#queues;
    const arrival = this.#arrivals++;
    const positions = gaps.map((gap) => {
      const waiter = Object.assign(new Waiter([gap.name], arrival), { wake });
      queues.join(waiter, gap.name);
      return { gap, waiter };
    });
    return {
      heldBy: () => positions.find(({ waiter }) => queues.ahead(waiter))?.gap,
      leave: (lateMs) => {
        for (const { gap, waiter } of positions) {
          const leave = () => queues.leave(waiter);
          if (lateMs <= TOLERANCE * gap.ms) leave();
          else this.#timer.after(Math.floor((1 - TOLERANCE) * gap.ms), leave, BACKGROUND);
        }
      },
    };
  }
}
