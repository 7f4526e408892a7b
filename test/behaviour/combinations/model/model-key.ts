// The state of one key in the model of model.ts. Whatever the algorithm of a limit is, its count is a list of charges,
// and each charge counts until its end. The charges of an open reservation are "held": a settlement may still give them
// back. That matters for `blockFor`, which spares a caller who lacks only held units, as long as such denials are few.

import type { LimitChoice } from "tidegate";
import type { ModelLimit } from "./model-limits.ts";

/** Units that count against a limit until `endMs`. */
export interface Charge {
  readonly limit: ModelLimit;
  units: number;
  endMs: number;
}

/** How long a call holds its estimate. Without a settlement in time, it may count as held for one more ttl. */
export interface HoldTerm {
  readonly ttlMs: number;
  endMs: number;
  state: "open" | "settled" | "settled too late";
  /** Its end before an extension under other limits, which may not have reached all of its units. */
  surelyHeldUntilMs?: number;
}

interface ModelReservation {
  readonly charges: readonly Charge[];
  readonly hold: Readonly<HoldTerm>;
}

/** What a denial under `blockFor` does. It is "unknown" if that depends on details that the model lacks. */
type BlockVerdict = "blocks" | "spares" | "unknown";

export class ModelKey {
  reservations: ModelReservation[] = [];
  charges: Charge[] = [];
  blockedUntilMs = 0;
  /** The plan or own limits that the last charge of each unit may have had. */
  readonly choices = new Map<string, string[]>();
  /** Each plan and list of limits that a request for it had, by its name in `choices`. */
  readonly requested = new Map<string, LimitChoice>();
  /** The number of refunds so far. */
  refunds = 0;

  /** The denials that only held units may have caused. */
  #heldDenials = 0;
  /** The capacities that each bucket has had. */
  readonly #sizes = new Map<string, Set<number>>();

  /** Returns the charges that still count against a limit. */
  #live({ id }: ModelLimit, nowMs: number): Charge[] {
    return this.charges.filter(({ limit, endMs }) => limit.id === id && endMs > nowMs);
  }

  used(limit: ModelLimit, nowMs: number): number {
    return this.#live(limit, nowMs).reduce((sum, { units }) => sum + units, 0);
  }

  left(limit: ModelLimit, nowMs: number): number {
    return Math.max(limit.size - this.used(limit, nowMs), 0);
  }

  /** A resized bucket keeps its level only up to its capacity. Drops a larger count, and then returns true. */
  dropOverflow(limit: ModelLimit, nowMs: number): boolean {
    if (limit.isWindow || limit.isPermit) return false;
    const sizes = (this.#sizes.get(limit.id) ?? new Set()).add(limit.size);
    this.#sizes.set(limit.id, sizes);
    if (sizes.size === 1 || this.used(limit, nowMs) <= limit.size) return false;

    for (const charge of this.#live(limit, nowMs)) charge.units = 0;
    return true;
  }

  /** Buckets of one name share a count. If this one refills at once, it also returns what a slower one has taken. */
  refill(limit: ModelLimit, nowMs: number): void {
    const refillsAtOnce = limit.endOf(nowMs) <= nowMs;
    if (!refillsAtOnce) return;

    for (const charge of this.charges) {
      const { name, isWindow, isPermit } = charge.limit;
      if (name === limit.name && !isWindow && !isPermit) charge.units = 0;
    }
  }

  /** Returns the units of a limit that open reservations hold. */
  held(limit: ModelLimit, nowMs: number): number {
    if (limit.isPermit) return this.used(limit, nowMs);
    if (limit.isQueue) return 0;

    const live = this.#live(limit, nowMs);
    return this.reservations
      .filter(({ hold }) => hold.state === "open" && nowMs < (hold.surelyHeldUntilMs ?? hold.endMs))
      .flatMap(({ charges }) => charges.filter((charge) => live.includes(charge)))
      .reduce((sum, { units }) => sum + units, 0);
  }

  /** Whether a reservation may still count as held. */
  mayHold(nowMs: number): boolean {
    return this.#possiblyHeld(nowMs).length > 0;
  }

  #possiblyHeld(nowMs: number): ModelReservation[] {
    return this.reservations.filter(
      ({ hold }) => hold.state !== "settled" && nowMs < hold.endMs + hold.ttlMs,
    );
  }

  /** Tells whether one limit makes a denied call start a block. If held units may be to blame, counts the denial. */
  recordDenial(limit: ModelLimit, cost: number, nowMs: number): BlockVerdict {
    if (limit.isSoft || this.wait(limit, cost, nowMs) === 0) return "spares";

    const lacking = this.used(limit, nowMs) + cost - limit.size;
    // A refund lowers the charges, but not their holds.
    const isSpent = this.refunds > 0 ? !this.mayHold(nowMs) : lacking > this.#maxHeld(limit, nowMs);
    if (limit.isPermit || limit.isQueue || isSpent) return "blocks";

    // After more such denials than the limit has units, the limiter may start a block after all.
    this.#heldDenials += 1;
    const lacksOnlyHeldUnits = lacking <= this.held(limit, nowMs);
    return lacksOnlyHeldUnits && this.#heldDenials <= limit.size ? "spares" : "unknown";
  }

  /** Returns the most that the limiter may count as held in the unit of a limit. */
  #maxHeld({ unit }: ModelLimit, nowMs: number): number {
    let sum = 0;
    for (const { charges } of this.#possiblyHeld(nowMs)) {
      const inUnit = charges.filter(({ limit }) => limit.unit === unit);
      sum += Math.max(0, ...inUnit.map(({ units }) => units));
    }
    return sum;
  }

  /** Returns the milliseconds until a limit has room for a cost; Infinity for never. */
  wait(limit: ModelLimit, cost: number, nowMs: number): number {
    if (cost > limit.size) return Number.POSITIVE_INFINITY;
    if (cost === 0) return 0;
    const instants = [nowMs, ...this.#live(limit, nowMs).map(({ endMs }) => endMs)];
    return Math.min(...instants.filter((atMs) => this.left(limit, atMs) >= cost)) - nowMs;
  }

  /** Only buckets have a floor: a soft one gives what it has left, and a hard one may go into debt by its size. */
  charge(limit: ModelLimit, cost: number, nowMs: number): Charge {
    const room = (limit.isSoft ? 1 : 2) * limit.size - this.used(limit, nowMs);
    const units = limit.isWindow ? cost : Math.min(cost, Math.max(room, 0));
    const endMs = limit.isLog
      ? this.#placeInLog(limit, units, nowMs)
      : limit.endOf(Math.ceil(nowMs));

    const charge = { limit, units, endMs };
    this.charges.push(charge);
    return charge;
  }

  /** Returns when new units of a log end. The units of one instant share an entry, and a log has only so many. */
  #placeInLog(limit: ModelLimit, units: number, nowMs: number): number {
    const entries = this.#live(limit, nowMs).filter((entry) => entry.units > 0);
    const ends = [...new Set(entries.map(({ endMs }) => endMs))];
    const isFull = units > 0 && ends.length > limit.size;

    // A full soft log counts in hundredths of its window.
    const stepMs = isFull && limit.isSoft ? (limit.endOf(nowMs) - nowMs) / 100 : 1;
    const endMs = Math.max(limit.endOf(Math.ceil(nowMs / stepMs) * stepMs), ...ends);

    // A full hard log keeps its debt in its last entry, whose time moves on.
    if (isFull && !limit.isSoft) {
      for (const entry of entries) {
        if (entry.endMs === ends.at(-1)) entry.endMs = endMs;
      }
    }
    return endMs;
  }

  /** Gives back the units that were taken last. */
  refund(limit: ModelLimit, cost: number, nowMs: number): void {
    this.refunds += 1;
    let left = limit.isPermit || limit.isQueue ? 0 : cost;
    for (const charge of this.#live(limit, nowMs).reverse()) {
      const units = Math.min(left, charge.units);
      charge.units -= units;
      left -= units;
    }
  }

  reset(): void {
    for (const charge of this.charges) charge.endMs = 0;
    this.blockedUntilMs = 0;
    this.reservations = [];
    this.choices.clear();
  }
}
