// The reservations that the fallback has granted. The service is owed only their final cost: when they are settled, or
// else their estimate when they expire or the client closes. A settlement after that is owed as a difference.

import type { CheckRequest, Clock, Cost, Used } from "tidegate";
import type { Timer } from "tidegate/internal";
import { setNewest } from "tidegate/internal/platform";
import { add, amountsOf, negate, settledAmountsOf } from "./amounts.ts";
import type { Reporter } from "./reporter.ts";

/** If there are more, the estimate of the oldest is owed early. */
const MAX_OPEN = 50_000;
/** So many can still be settled after they have expired. */
const MAX_EXPIRED = 50_000;

export interface OpenReservation {
  /** By the position in its list. Undefined for a request that the fallback has not counted. */
  readonly requests: readonly (CheckRequest | undefined)[];
  readonly servedAtMs: number;
  readonly ttlMs: number;
}

export class OpenReservations {
  readonly #reporter: Reporter;
  readonly #timer: Timer;
  readonly #clock: Clock;
  readonly #open = new Map<string, OpenReservation & { readonly cancelExpiry: () => void }>();
  readonly #expired = new Map<string, OpenReservation>();

  constructor(reporter: Reporter, timer: Timer, clock: Clock) {
    this.#clock = clock;
    this.#reporter = reporter;
    this.#timer = timer;
  }

  open(id: string, reservation: Omit<OpenReservation, "servedAtMs">): void {
    // The caller may repeat a call under its own id.
    if (this.#open.has(id) || this.#expired.has(id)) return;
    this.#keep(id, { ...reservation, servedAtMs: this.#clock.now() / 1_000 });
  }

  #keep(id: string, reservation: OpenReservation): void {
    const cancelExpiry = this.#timer.after(reservation.ttlMs, () => this.#expire(id), {
      ref: false,
    });
    this.#open.set(id, { ...reservation, cancelExpiry });
    if (this.#open.size > MAX_OPEN) this.#expire(this.#open.keys().next().value!);
  }

  extend(id: string): void {
    const reservation = this.#take(id);
    if (reservation !== undefined) this.#keep(id, reservation);
  }

  /** Returns whether the reservation was known. */
  settle(id: string, used: Used): boolean {
    const open = this.#take(id);
    const reservation = open ?? this.#expired.get(id);
    if (reservation === undefined) return false;
    this.#expired.delete(id);

    const { requests, servedAtMs } = reservation;
    for (const [index, request] of requests.entries()) {
      if (request === undefined) continue;

      const settled = settledAmountsOf(request, usedBy(used, index));
      const amounts = open ? settled : add(settled, negate(amountsOf(request)));
      this.#reporter.owe({ request, amounts, servedAtMs });
    }
    return true;
  }

  /** Call it if the service has the reservation too, so that nothing is owed. */
  forget(id: string): void {
    this.#take(id);
    this.#expired.delete(id);
  }

  close(): void {
    for (const id of this.#open.keys()) this.settle(id, undefined);
  }

  #expire(id: string): void {
    const reservation = this.#open.get(id)!;
    this.settle(id, undefined);
    setNewest(this.#expired, id, reservation, MAX_EXPIRED);
  }

  #take(id: string): OpenReservation | undefined {
    const reservation = this.#open.get(id);
    reservation?.cancelExpiry();
    this.#open.delete(id);
    return reservation;
  }
}

/** Returns the true cost of the request at this position of a list. */
export function usedBy(used: Used, index: number): Cost | undefined {
  return Array.isArray(used) ? used[index] : (used as Cost | undefined);
}
