// Defines the burst: its options, its description for people, and the public factory. A burst is a short form of two
// token buckets, so it has no arithmetic of its own.

import { optionError } from "../../options/options.ts";
import { SECOND_US } from "../../platform/time-units.ts";
import { readOptions } from "../algorithm.ts";
import { NAME, type NamedOptions } from "../common-options.ts";
import { DURATION, RATE } from "../number-options.ts";
import { type TokenBucketOptions, tokenBucket } from "../token-bucket/definition.ts";

/** `rate` in the long run, and bursts at `upTo` for the time `for`: `{ rate: "100/s", upTo: "150/s", for: "5s" }`. */
export interface BurstOptions<Unit extends string = string> extends NamedOptions<Unit> {
  /** Rate in the long run, such as "100/s". */
  readonly rate: string;
  /** Rate during a burst, such as "150/s". */
  readonly upTo: string;
  /** Length of a burst, such as "5s". */
  readonly for: string;
  /** Prefix of the two limits' names. Without it, the first has no name, and the second is called "peak". */
  readonly name?: string | undefined;
}

export const BURST = {
  additive: true,
  options: {
    rate: RATE,
    upTo: RATE,
    for: DURATION,
    name: NAME,
    unit: NAME,
  },
};

export const BURST_WORDS = {
  options: {
    rate: ["Rate in the long run", "10/s"],
    upTo: ["Rate during a burst", "150/s"],
    for: ["Length of a burst", "5s"],
  },
} as const;

/**
 * Creates two token buckets for a policy. One is refilled at `rate`, and holds one second of it plus the burst: in the
 * example, 100 + 5 × 50 units. The other is refilled at `upTo`, and holds one second of it: 150 units.
 * @throws TidegateError INVALID_OPTION naming the option.
 * @example
 * const policy = { limits: burst({ rate: "100/s", upTo: "150/s", for: "5s" }) };
 */
export function burst<Unit extends string = never>(
  options: BurstOptions<Unit>,
): ({ readonly algorithm: "token-bucket" } & TokenBucketOptions<NoInfer<Unit>>)[] {
  const { rate, upTo, for: forUs, name } = readOptions("burst", BURST.options, options);
  const ratePerUs = rate.units / rate.periodUs;
  const upToPerUs = upTo.units / upTo.periodUs;
  if (upToPerUs <= ratePerUs) {
    throw optionError("upTo", `a rate above ${options.rate}`, options.upTo);
  }

  const { unit } = options;
  const unitOption = unit === undefined ? {} : { unit };
  const burstUnits = (upToPerUs - ratePerUs) * forUs;
  const sustained = tokenBucket({
    capacity: Math.round(Math.max(1, ratePerUs * SECOND_US) + burstUnits),
    refill: options.rate,
    ...(name === undefined ? {} : { name: `${name}-rate` }),
    ...unitOption,
  });
  const peak = tokenBucket({
    capacity: Math.max(1, Math.round(upToPerUs * SECOND_US)),
    refill: options.upTo,
    name: nameOfPeak(name ?? unit),
    ...unitOption,
  });
  return [sustained, peak];
}

/**
 * A limit without a name is identified by its unit and period. Both buckets often have the same, so the second always
 * gets a name. The prefix keeps the bursts of a policy apart: "tokens-peak".
 */
function nameOfPeak(prefix: string | undefined): string {
  return prefix === undefined ? "peak" : `${prefix}-peak`;
}
