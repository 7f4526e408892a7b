// The "convergence" check: soon after a partition has healed, gossip with token buckets allows as much as the ideal
// limiter, which is a single one that gets all requests.
//
// Recovery takes a while. During the partition each side has spent a bucket, and that debt is repaid first. Then the
// nodes have a surplus: units that the ideal has handed out already. They hand it out gradually, by thinning: each
// allows only a fraction of the key's requests. The measurement begins when that is over.

import type { Units } from "../measure/meter.ts";
import type { RunSetup } from "../measure/run-setup.ts";
import type { CheckResult } from "../report.ts";
import type { CheckedFault } from "../scenario/faults.ts";
import type { VirtualTime } from "../world/virtual-time.ts";
import { roundUs, spreadUs, thinningPeriodUs } from "./gossip-durations.ts";

/** Each period of thinning leaves about a third of the surplus, so little of it is left after three. */
const DRAIN_PERIODS = 3;
const MEASURED_ROUNDS = 10;
const MIN_MEASURED_US = 2_000_000;
/** With less demand than this, relative to the ideal, the limits hardly matter. */
const MIN_LOAD = 1.2;
/** Largest relative difference from the ideal. */
const TOLERANCE = 0.02;
/** Fewer units are not checked: the result would be mostly chance. */
const MIN_UNITS = 1_500;
/** Smaller buckets, in units per node, are not checked: they stay some percent below the ideal even without faults. */
const MIN_UNITS_OF_NODE = 10;

/** A measured time after a partition, with the totals at its start and end. */
interface RecoveryPeriod {
  readonly fault: CheckedFault;
  readonly fromUs: number;
  readonly untilUs: number;
  before?: Units;
  after?: Units;
}

export class ConvergenceCheck {
  readonly #periods: readonly RecoveryPeriod[];

  /** @param readUnits returns the units requested and allowed so far. */
  constructor(setup: RunSetup, time: VirtualTime, readUnits: () => Units) {
    this.#periods = findRecoveryPeriods(setup);
    for (const period of this.#periods) {
      time.at(setup.startUs + period.fromUs, () => {
        period.before = readUnits();
      });
      time.at(setup.startUs + period.untilUs, () => {
        period.after = readUnits();
      });
    }
  }

  /** Returns undefined if there was no partition, too little traffic after it, or no guarantee for these limits. */
  verdict(): CheckResult | undefined {
    const verdicts = this.#periods.flatMap((period) => judgePeriod(period) ?? []);
    return verdicts.find(({ held }) => !held) ?? verdicts[0];
  }
}

function judgePeriod({
  before,
  after,
  fault,
  fromUs,
  untilUs,
}: RecoveryPeriod): CheckResult | undefined {
  if (before === undefined || after === undefined) return undefined;

  const requested = after.units - before.units;
  const allowed = after.allowedUnits - before.allowedUnits;
  const ideal = after.idealUnits - before.idealUnits;
  if (ideal < MIN_UNITS || requested <= MIN_LOAD * ideal) return undefined;

  const ratio = allowed / ideal;
  const detail =
    `allowed ${ratio.toFixed(4)} of the ideal from ${formatSeconds(fromUs)} s to ${formatSeconds(untilUs)} s, ` +
    `after the partition ended at ${formatSeconds(fault.untilUs)} s`;
  if (Math.abs(ratio - 1) <= TOLERANCE) return { check: "convergence", held: true, detail };
  return { check: "convergence", held: false, detail, atMs: fromUs / 1_000 };
}

/** Returns the times after partitions that have no other faults. */
function findRecoveryPeriods(setup: RunSetup): RecoveryPeriod[] {
  const { scenario, configuration } = setup;
  const { gossip, limits, policy } = configuration;
  if (gossip === undefined || policy.takesCredit) return [];

  const { faults, durationUs, regions } = scenario;
  const isGuaranteed = limits.every(({ algorithm, limit, windowUs }) => {
    const isLarge = limit >= MIN_UNITS_OF_NODE * regions.length;
    return algorithm === "token-bucket" && isLarge && windowUs >= roundUs(setup);
  });
  if (!isGuaranteed) return [];

  return faults.flatMap((fault): RecoveryPeriod[] => {
    if (fault.sides === undefined || fault.untilUs >= durationUs) return [];
    const fromUs = findRecoveryUs(setup, fault.untilUs);
    const untilUs = fromUs + Math.max(MEASURED_ROUNDS * roundUs(setup), MIN_MEASURED_US);
    const isQuiet = faults.every((other) => {
      return other === fault || other.atUs >= untilUs || other.untilUs <= fault.atUs;
    });
    return isQuiet && untilUs <= durationUs ? [{ fault, fromUs, untilUs }] : [];
  });
}

/** Returns when the buckets are back to normal after a partition. That takes 5 s by default, if they fill in 1 s. */
function findRecoveryUs(setup: RunSetup, healedUs: number): number {
  const fillTimesUs = setup.configuration.limits.map(({ windowUs }) => windowUs);

  // First the counts reach all nodes. Then the refill repays the bucket that the other side has spent.
  const repaidUs = healedUs + spreadUs(setup) + Math.max(...fillTimesUs);

  // The buckets have refilled while the counts spread. The nodes hand out one such bucketful in each period of
  // thinning, and then need some more periods for the last one.
  const refilledBuckets = spreadUs(setup) / Math.min(...fillTimesUs);
  const periods = refilledBuckets + DRAIN_PERIODS;
  return repaidUs + periods * thinningPeriodUs(setup);
}

function formatSeconds(us: number): string {
  return String(Number((us / 1e6).toFixed(2)));
}
