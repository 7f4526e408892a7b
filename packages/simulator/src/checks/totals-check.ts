// The "totals" check. Once the store is back, its count of a key must be the units that were served. Only the requests
// that timed out may be missing from it, or be counted although they were denied.

import { type CompiledLimit, costOf, nameOfPart, type Part, unitsOf } from "tidegate/internal";
import type { RunSetup } from "../measure/run-setup.ts";
import type { CheckResult } from "../report.ts";
import type { DecidedRequest } from "../world/simulated-node.ts";
import type { SimulatedStore } from "../world/simulated-store.ts";
import { toCheckRequest } from "../world/traffic.ts";
import { formatCount } from "./format-counts.ts";
import { windowOf } from "./usage-counters.ts";

/** The range in which the store's count of one counter must be. */
interface Expected {
  readonly part: Part;
  min: number;
  max: number;
}

export class TotalsCheck {
  readonly #setup: RunSetup;
  readonly #expected = new Map<string, Expected>();
  readonly #applies: boolean;

  constructor(setup: RunSetup) {
    this.#setup = setup;
    this.#applies = keepsEveryUnit(setup);
  }

  answered({ request, decision }: DecidedRequest, nowUs: number): void {
    if (!this.#applies) return;

    const { configuration, startUs } = this.#setup;
    const { key, plan, cost } = toCheckRequest(request);
    const waitedUs = nowUs - startUs - request.atUs;

    for (const policy of configuration.limitsOf(key, plan, nowUs)?.policies ?? []) {
      const estimate = costOf(policy, cost);
      const served = decision.allowed
        ? (unitsOf(policy, request.traffic.used ?? cost) ?? estimate)
        : 0;
      // The timeout passes in steps, whose rounding may shorten it a little.
      const hasTimedOut = decision.source !== "store" && waitedUs > 990 * policy.timeoutMs;

      const part = { policy, key, cost: 0 };
      const expected = this.#expected.get(nameOfPart(part)) ?? { part, min: 0, max: 0 };
      this.#expected.set(nameOfPart(part), expected);
      expected.min += hasTimedOut ? 0 : served;
      expected.max += hasTimedOut ? Math.max(served, estimate) : served;
    }
  }

  /** Returns undefined unless a limit has counted the whole run in one window. */
  verdict(store: SimulatedStore): CheckResult | undefined {
    let judged = 0;
    for (const { part, min, max } of this.#expected.values()) {
      const index = part.policy.limits.findIndex((limit) =>
        this.#coversRun(limit, store.time.nowUs),
      );
      if (index < 0) continue;
      judged += 1;

      const { usage } = store.execute(({ memory }) => memory.run({ kind: "usage", part }));
      const { used } = usage!.limits[index]!;
      if (used < min || used > max) {
        const detail = `the store counts ${used} for "${nameOfPart(part)}", not ${min} to ${max}`;
        return { check: "totals", held: false, detail };
      }
    }

    if (judged === 0) return undefined;
    return {
      check: "totals",
      held: true,
      detail: `the store has the totals of ${formatCount(judged, "key")}`,
    };
  }

  #coversRun(limit: CompiledLimit, nowUs: number): boolean {
    const { scenario, startUs } = this.#setup;
    const skewUs = 1_000 * scenario.clockSkewMs;
    const hasPeriods = limit.algorithm === "calendar-window";
    return hasPeriods && windowOf(limit, startUs - skewUs) === windowOf(limit, nowUs + skewUs);
  }
}

/** Whether the fallback counts, one store has all counts under the same limits, and no fault destroys any. */
function keepsEveryUnit({ scenario, configuration }: RunSetup): boolean {
  const { coordination, options, policy } = configuration;
  // Under other limits, "hybrid" may lose the reports that it sends to a slow store.
  const usesStore =
    coordination === "central" || (coordination === "hybrid" && policy.limits.some(keepsPeriods));
  const counts = policy.onStoreFailure === "local" || policy.onStoreFailure === "share";
  const hasOneCount = !options.regions && !options.plans && !options.overrides;

  const keepsData = scenario.faults.every(
    ({ fault, forgets, losesMs }) => !forgets && !losesMs && OUTAGES.includes(fault),
  );
  return usesStore && counts && hasOneCount && keepsData;
}

/** Repeats the limiter's rule on purpose. */
function keepsPeriods(limit: CompiledLimit): boolean {
  if (limit.algorithm !== "calendar-window") return false;
  return limit.period === "month" || limit.period === "year" || limit.keepsPrevious === true;
}

const OUTAGES = ["store-refuses", "store-hangs", "store-freezes", "partition", "network", "reload"];
