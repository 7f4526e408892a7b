// The exact shares of a fair-share limit, by water-filling: each key gets its demand, or else its guaranteed rate and a
// common level times its weight. It shares no code with the limiter. Source: Bertsekas, Gallager, "Data Networks"
// (1992), §6.5.2.

import type { StreamReport } from "../reports/report.ts";
import { addTo, sum } from "../world/sums.ts";
import type { SimulatedRequest } from "../world/traffic.ts";
import type { Subject } from "./subject.ts";

/** A key in a time in which no stream starts or ends. */
interface KeyDemand {
  readonly weight: number;
  /** Units in that time. */
  readonly guaranteed: number;
  demand: number;
  /** The demand by stream. */
  readonly streams: Map<number, number>;
}

export class FairShares {
  readonly #subject: Subject;
  /** Empty if the policy has other limits, which take a part of the demand away. */
  readonly #spans: readonly { fromUs: number; untilUs: number; tenants: Map<string, KeyDemand> }[];

  constructor(subject: Subject) {
    const { limits, traffic } = subject.configuration;
    const isShared = limits.every(
      ({ algorithm, unit }) => algorithm === "fair-share" && unit === limits[0]!.unit,
    );
    const times = new Set(
      isShared ? traffic.flatMap(({ fromUs, untilUs }) => [fromUs, untilUs]) : [],
    );
    const edges = [...times].sort((a, b) => a - b);
    this.#subject = subject;
    this.#spans = edges
      .slice(1)
      .map((untilUs, index) => ({ fromUs: edges[index]!, untilUs, tenants: new Map() }));
  }

  arrived({ atUs, key, units, stream, traffic }: SimulatedRequest): void {
    const span = this.#spans.findLast(({ fromUs }) => fromUs <= atUs);
    if (span === undefined) return;
    const { configuration, startUs } = this.#subject;
    const limit = configuration.limitsOf(key, traffic.plan, startUs + atUs)?.limits[0];
    if (limit?.algorithm !== "fair-share") return;
    const guaranteed =
      ((span.untilUs - span.fromUs) * limit.guaranteed.units) / limit.guaranteed.periodUs;
    const tenant = span.tenants.get(key) ?? {
      weight: limit.weight,
      guaranteed,
      demand: 0,
      streams: new Map(),
    };
    span.tenants.set(key, tenant);
    tenant.demand += units;
    addTo(tenant.streams, stream, units);
  }

  /** Returns the reports of the streams, with their `fairUnits` if these are known. */
  addTo(streams: readonly StreamReport[]): readonly StreamReport[] {
    if (this.#spans.length === 0) return streams;
    const { limit, windowUs } = this.#subject.configuration.limits[0]!;
    const fair = new Map<number, number>();
    for (const { fromUs, untilUs, tenants } of this.#spans) {
      const level = findLevel([...tenants.values()], ((untilUs - fromUs) * limit) / windowUs);
      for (const tenant of tenants.values())
        for (const [stream, units] of tenant.streams)
          addTo(fair, stream, units && (units * shareOf(tenant, level)) / tenant.demand);
    }
    return streams.map((stream, index) => ({
      ...stream,
      fairUnits: Math.round(fair.get(index) ?? 0),
    }));
  }
}

function shareOf({ demand, guaranteed, weight }: KeyDemand, level: number): number {
  return Math.min(demand, guaranteed + weight * level);
}

/** Finds the level at which the shares add up to `units`, by bisection. */
function findLevel(tenants: readonly KeyDemand[], units: number): number {
  let low = 0;
  let high = units;
  for (let step = 0; step < 50; step += 1) {
    const middle = (low + high) / 2;
    if (sum(tenants.map((tenant) => shareOf(tenant, middle))) > units) high = middle;
    else low = middle;
  }
  return low;
}
