// A burst is a short form of two token buckets, so it has no arithmetic of its own.

import { optionError } from "../../options/options.ts";
import { NAME, type NamedOptions, readOptions } from "../algorithm.ts";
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
  const { unit } = options;
  const ratePerUs = rate.units / rate.periodUs;
  const upToPerUs = upTo.units / upTo.periodUs;
  if (upToPerUs <= ratePerUs) {
    throw optionError("upTo", `a rate above ${options.rate}`, options.upTo);
  }
  const second = 1_000_000;
  const sustained = Math.max(1, ratePerUs * second) + (upToPerUs - ratePerUs) * forUs;
  const capacity = Math.round(sustained);
  const peak = Math.max(1, Math.round(upToPerUs * second));
  const counted = unit === undefined ? {} : { unit };
  // Both rates often have the same period, so the second bucket always needs a name.
  const prefix = name ?? unit;
  const peakName = prefix === undefined ? "peak" : `${prefix}-peak`;
  return [
    tokenBucket({
      capacity,
      refill: options.rate,
      ...(name && { name: `${name}-rate` }),
      ...counted,
    }),
    tokenBucket({ capacity: peak, refill: options.upTo, name: peakName, ...counted }),
  ];
}
