// Compares, key by key, what a configuration has allowed with the ideal: a single limiter that sees all requests.

import type { ConfigurationReport } from "../report.ts";
import { sum } from "../world/sums.ts";
import type { SimulatedRequest } from "../world/traffic.ts";
import { overshootOf } from "./units-by-second.ts";

/** The totals of one key since the start. */
class KeyTotals {
  denials = 0;
  allowedUnits = 0;
  idealUnits = 0;
  /** Units of the requests without an answer yet. */
  pendingUnits = 0;
  /** The most units by which the key was behind the ideal at a denial. */
  maxDeficit = 0;
  /** Whether the ideal has allowed all its requests. */
  isWithinLimit = true;
}

export class KeyTally {
  readonly #keys = new Map<string, KeyTotals>();

  addRequested({ key, units }: SimulatedRequest): void {
    const totals = this.#getOrAddKey(key);
    totals.pendingUnits += units;
  }

  addAllowed({ key, units }: SimulatedRequest): void {
    const totals = this.#getOrAddKey(key);
    totals.pendingUnits -= units;
    totals.allowedUnits += units;
  }

  addDenied({ key, units }: SimulatedRequest): void {
    const totals = this.#getOrAddKey(key);
    totals.pendingUnits -= units;
    totals.denials += 1;

    // Requests without an answer may still be allowed, so they do not add to the deficit.
    const deficit = totals.idealUnits - totals.allowedUnits - totals.pendingUnits;
    totals.maxDeficit = Math.max(totals.maxDeficit, deficit);
  }

  /** Counts a request that will never be answered. */
  addLost({ key, units }: SimulatedRequest): void {
    this.#getOrAddKey(key).pendingUnits -= units;
  }

  addAllowedByIdeal({ key, units }: SimulatedRequest): void {
    this.#getOrAddKey(key).idealUnits += units;
  }

  addDeniedByIdeal({ key }: SimulatedRequest): void {
    this.#getOrAddKey(key).isWithinLimit = false;
  }

  /** Whether the ideal has allowed all requests of a key so far. */
  isWithinLimit(key: string): boolean {
    return this.#keys.get(key)?.isWithinLimit ?? true;
  }

  report(): Pick<
    ConfigurationReport,
    "keys" | "deniedRequests" | "worstKeyOver" | "deniedEarlyUnits" | "falseDenials"
  > {
    const keys = [...this.#keys.values()];
    const keysWithinLimit = keys.filter(({ isWithinLimit }) => isWithinLimit);
    return {
      keys: keys.length,
      deniedRequests: sum(keys.map(({ denials }) => denials)),
      worstKeyOver: keys.reduce((max, totals) => Math.max(max, overshootOf(totals)), 0),
      deniedEarlyUnits: sum(keys.map(({ maxDeficit }) => maxDeficit)),
      falseDenials: {
        requests: sum(keysWithinLimit.map(({ denials }) => denials)),
        keys: keysWithinLimit.filter(({ denials }) => denials > 0).length,
        keysWithinLimit: keysWithinLimit.length,
      },
    };
  }

  #getOrAddKey(key: string): KeyTotals {
    let totals = this.#keys.get(key);
    if (totals === undefined) {
      totals = new KeyTotals();
      this.#keys.set(key, totals);
    }
    return totals;
  }
}
