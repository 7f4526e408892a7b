// The policies and the traffic of the benchmark "fair-share", and the exact shares.

import { fairShare, type PolicyOptions, tokenBucket } from "tidegate";

export const RATE = 100;
export const BUCKET = { capacity: 200, refill: `${RATE}/s` };
export const NODES = 4;

export interface Tenant {
  readonly key: string;
  /** Requests per second, of all nodes together. */
  readonly asks: number;
  readonly weight: number;
  readonly guaranteed?: number;
  /** Whether each request has a new key. */
  readonly isNew?: boolean;
}

export const LONE: readonly Tenant[] = [{ key: "alone", asks: 1_000, weight: 1 }];

/** The first tenant's share is 8/s. */
export const CROWD: readonly Tenant[] = [
  { key: "flooder", asks: 8_000, weight: 1 },
  { key: "free", asks: 100, weight: 1 },
  { key: "team", asks: 100, weight: 2 },
  { key: "business", asks: 100, weight: 4 },
  { key: "contract", asks: 100, weight: 1, guaranteed: 20 },
  { key: "quiet", asks: 6, weight: 1 },
  { key: "newcomers", asks: 2, weight: 1, isNew: true },
];

export const POLICIES = {
  fair: {
    limits: [fairShare(BUCKET)],
    overrides: CROWD.map(({ key, weight, guaranteed }) => ({
      key,
      limits: [fairShare({ weight, guaranteed: guaranteed ? `${guaranteed}/s` : undefined })],
    })),
  },
  /** All tenants use one key of it. */
  common: { limits: [tokenBucket(BUCKET)] },
} satisfies Record<string, PolicyOptions>;

/** Returns the rate of each tenant by water-filling: all get the same rate per weight, unless they ask for less. */
export function exactShares(tenants: readonly Tenant[]): number[] {
  const sharesAt = (level: number) =>
    tenants.map(({ asks, weight, guaranteed = 0 }) => Math.min(asks, guaranteed + weight * level));
  let [low, high] = [0, RATE];
  while (high - low > 1e-9) {
    const middle = (low + high) / 2;
    if (sharesAt(middle).reduce((sum, share) => sum + share) > RATE) high = middle;
    else low = middle;
  }
  return sharesAt(low);
}
