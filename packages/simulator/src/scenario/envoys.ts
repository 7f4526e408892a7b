// The option `envoys` of a configuration. With it, Envoys decide the requests, and the nodes are their quota service.

import type { CompiledLimit } from "tidegate/internal";
import type { LimitSet } from "tidegate/internal/options";
import {
  optional,
  type ReportProblem,
  type Schema,
  type SectionOf,
  section,
  whole,
  word,
} from "tidegate-schema";
import { span, toUs } from "./shared-schemas.ts";
import type { CheckedTraffic } from "./streams.ts";

const envoysEntries = {
  /** 1 to 200. */
  count: whole(1, 200),
  /** "even" (default): all have the same load. "zipf": the n-th has an n-th of the load of the first. */
  distribution: optional(word(["even", "zipf"])),
  /** When the first Envoy stops, and the others get its requests. Default: never. */
  stops: optional(span),
};

/** The Envoys in front of the nodes. Each request goes to a random one. */
export type EnvoysOptions = SectionOf<typeof envoysEntries>;

export const envoysSchema: Schema<EnvoysOptions> = section(envoysEntries, "{ count: 5 }");

export interface CheckedEnvoys {
  /** Weight of each Envoy in the traffic. */
  readonly weights: readonly number[];
  /** When the first Envoy stops, from the start of the traffic. */
  readonly stopsUs: number | undefined;
}

export function completeEnvoys({ count, distribution, stops }: EnvoysOptions): CheckedEnvoys {
  const weightOf = (index: number) => (distribution === "zipf" ? 1 / (index + 1) : 1);
  return {
    weights: Array.from({ length: count }, (_, index) => weightOf(index)),
    stopsUs: stops === undefined ? undefined : toUs(stops),
  };
}

/** Reports whatever Envoy's quota filter cannot do. Paths start inside the configuration. */
export function checkEnvoys(
  { envoys, limits, ...unsupported }: { readonly envoys?: EnvoysOptions; readonly limits: unknown },
  compiled: LimitSet,
  {
    traffic,
    hasBackend,
  }: { readonly traffic: readonly CheckedTraffic[]; readonly hasBackend: boolean },
  report: ReportProblem,
): void {
  for (const name of Object.keys(unsupported)) {
    report({ path: [name], expected: "left out with envoys" });
  }

  const isPlainBucket = ({ algorithm, soft, unit }: CompiledLimit) =>
    algorithm === "token-bucket" && !soft && !unit;
  if (compiled.limits.length > 1 || !compiled.limits.every(isPlainBucket)) {
    report({ path: ["limits"], expected: "one token bucket with envoys, without soft or unit" });
  }

  if (hasBackend) report({ path: ["envoys"], expected: "left out if the scenario has a backend" });
  if (traffic.some(({ cost, replay }) => cost !== 1 || replay?.costs.some((cost) => cost !== 1))) {
    const wrong = "needs traffic with a cost of 1: Envoy's quota filter counts requests";
    report({ path: ["envoys"], wrong });
  }
  if (envoys?.stops !== undefined && envoys.count === 1) {
    report({ path: ["envoys", "stops"], wrong: "needs a count of at least 2" });
  }
}
