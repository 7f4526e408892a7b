// Finds the second in which a configuration exceeded the ideal limiter by the most.

import type { WorstSecond } from "../report.ts";
import { addTo } from "../world/sums.ts";
import type { SimulatedRequest } from "../world/traffic.ts";

/** The allowed units by the second in which their request arrived. */
export class UnitsBySecond {
  readonly #allowed = new Map<number, number>();
  readonly #ideal = new Map<number, number>();

  addAllowed(request: SimulatedRequest): void {
    this.#add(this.#allowed, request);
  }

  addAllowedByIdeal(request: SimulatedRequest): void {
    this.#add(this.#ideal, request);
  }

  findWorst(): WorstSecond {
    const seconds = [0, ...this.#allowed.keys()].map((second) => {
      const allowedUnits = this.#allowed.get(second) ?? 0;
      const idealUnits = this.#ideal.get(second) ?? 0;
      return { second, allowedUnits, idealUnits, over: overshootOf({ allowedUnits, idealUnits }) };
    });
    return seconds.reduce((worst, next) => (next.over > worst.over ? next : worst));
  }

  #add(sums: Map<number, number>, { atUs, units }: SimulatedRequest): void {
    const second = Math.floor(atUs / 1e6);
    addTo(sums, second, units);
  }
}

/** Returns 0.5 if the configuration has allowed 50 % more than the ideal. */
export function overshootOf({
  allowedUnits,
  idealUnits,
}: Pick<WorstSecond, "allowedUnits" | "idealUnits">): number {
  return (allowedUnits - idealUnits) / Math.max(idealUnits, 1);
}
