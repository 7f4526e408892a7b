// The reservation of a job in schedule(), from its grant to its settlement. It is extended for as long as the job runs,
// and settled afterwards, unless the job's work has settled it with its true cost.

import { holdsNothing } from "../../decisions/holdings.ts";
import type { Limiter, Reservation } from "../../limiter.ts";
import type { Timer } from "../../ports/timer.ts";
import { keepAlive } from "../reservations/keep-alive.ts";

export interface ReservationContext {
  readonly calls: Pick<Limiter, "extend" | "settle">;
  readonly timer: Timer;
}

export class JobReservation {
  readonly #context: ReservationContext;
  readonly #reservation: Reservation;
  readonly #lost: AbortController;
  #stopExtending: () => void;
  #hasStarted = false;
  /** A settlement that the work has begun itself. It resolves with whether it succeeds, and is cleared if it fails. */
  #settledByWork: Promise<boolean> | undefined;

  /** Begins to extend the reservation, and aborts `lost` if it expires nevertheless. */
  constructor(context: ReservationContext, reservation: Reservation, lost: AbortController) {
    this.#context = context;
    this.#reservation = reservation;
    this.#lost = lost;
    this.#stopExtending = this.#startExtending();
  }

  /** Whether the job's work has begun. Under a leaky bucket, a job may have to sleep before that. */
  get hasStarted(): boolean {
    return this.#hasStarted;
  }

  markStarted(): void {
    this.#hasStarted = true;
  }

  /** Stops the extensions for a settlement that the work has begun. They resume if it fails. */
  yieldToSettlement(result: Promise<unknown>): void {
    if (this.#settledByWork !== undefined) return;

    this.#stopExtending();
    this.#settledByWork = result.then(
      () => true,
      () => {
        this.#settledByWork = undefined;
        this.#stopExtending = this.#startExtending();
        return false;
      },
    );
  }

  /** Stops the extensions, and settles the reservation if that is still needed. It never rejects. */
  async end(): Promise<void> {
    const isSettled = await this.#settledByWork;
    this.#stopExtending();
    if (isSettled || holdsNothing(this.#reservation)) return;

    // A job that has run keeps its estimate. One that never started has used nothing.
    const used = this.#hasStarted ? undefined : 0;
    // A failed settlement must not hide the result of the work.
    await this.#context.calls.settle(this.#reservation, used).catch(() => undefined);
  }

  #startExtending(): () => void {
    const { calls, timer } = this.#context;
    return keepAlive(calls, timer, this.#reservation, this.#lost);
  }
}
