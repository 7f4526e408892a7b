// Random histories of a fair share. Its bucket is seldom full in them, because a full bucket ends all debts.

import { fairShare, tokenBucket } from "tidegate";
import { fc } from "./fast-check.ts";
import { type Act, CHECKED_ACTS, gapArbitrary, type History, policyOf } from "./histories.ts";

interface Bucket {
  readonly capacity: number;
  readonly units: number;
  readonly per: string;
  /** The largest usual cost. */
  readonly cost: number;
}

const BUCKETS: readonly Bucket[] = [
  { capacity: 3, units: 30, per: "1s", cost: 2 },
  { capacity: 60, units: 70, per: "3s", cost: 9 },
  { capacity: 200, units: 100, per: "1s", cost: 30 },
  { capacity: 1_000, units: 10, per: "1d", cost: 200 },
  { capacity: 1e9, units: 999_999_990, per: "1300ms", cost: 3e8 },
];

/** Definitions of one bucket: with other weights and guarantees, and sometimes another size. */
function policyArbitrary({ capacity, units, per }: Bucket) {
  const rarely = <Value>(usual: Value, other: Value) => fc.constantFrom(usual, usual, usual, other);
  return fc
    .record({
      weight: fc.constantFrom(1, 1, 3, 1_000),
      guaranteed: fc.constantFrom(undefined, undefined, `${units / 10}/${per}`, `${units}/${per}`),
      capacity: rarely(capacity, Math.ceil(capacity / 3)),
      refill: rarely(`${units}/${per}`, `${2 * units}/${per}`),
      name: rarely(undefined, "x"),
      shadow: rarely(false, true),
      block: rarely({}, { blockFor: "20ms" }),
      choice: rarely("", "pro"),
    })
    .map(({ shadow, block, choice, ...options }) => {
      const limits = [fairShare(options)];
      return policyOf("api", { limits, shadow, ...block, idTtl: "5s" }, choice);
    });
}

export const FAIR_SHARES: fc.Arbitrary<History> = fc.constantFrom(...BUCKETS).chain((bucket) => {
  const key = fc.constantFrom("a", "a", "b", "c");
  const cost = fc.oneof(fc.constant(1), fc.nat(bucket.cost), fc.nat(bucket.cost));
  const acts = CHECKED_ACTS.filter((act) => act !== "reset");
  const step = fc.record({
    gapUs: fc.oneof({ arbitrary: fc.nat(30_000), weight: 15 }, gapArbitrary),
    act: fc.constantFrom<Act>(...acts, ...acts, "reserve", "reset", "block", "whole", "again"),
    key,
    cost,
    policy: fc.nat(2),
    id: fc.nat(3),
    others: fc.array(fc.record({ key, cost }), { maxLength: 2 }),
  });
  return fc.record({
    policies: fc.array(policyArbitrary(bucket), { minLength: 3, maxLength: 3 }),
    other: fc.constant(
      policyOf("web", { limits: [tokenBucket({ capacity: 1e9, refill: "1000000/ms" })] }),
    ),
    steps: fc.array(step, { maxLength: 80, size: "max" }),
  });
});
