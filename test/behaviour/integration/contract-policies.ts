// Policies for the store contracts: limits that return no unit during a run, awkward names, and a limiter with its own
// policy for each test.

import {
  calendarWindow,
  fixedWindow,
  type Limit,
  type Limiter,
  leakyBucket,
  type PolicyOptions,
  slidingLog,
  slidingWindow,
  tokenBucket,
} from "tidegate";

/** A window that ends in 2069, so no run crosses it. */
export const AGES = "36500d";

/** Returns a limit of each algorithm for checks. None returns a unit during a run. */
export const limitsOf = (limit: number): readonly Limit[] => [
  tokenBucket({ capacity: limit, refill: `${limit}/30000d` }),
  fixedWindow({ limit, window: AGES }),
  slidingWindow({ limit, window: AGES }),
  slidingLog({ limit, window: AGES }),
  // One request passes at once, and the others wait in the queue.
  leakyBucket({ queue: limit - 1, rate: `${limit}/30000d` }),
  calendarWindow({ limit, per: "month", timeZone: "Pacific/Kiritimati" }),
];

/** Keys and ids that a store might confuse. */
export const AWKWARD = [
  // Separators, the braces of a Cluster's hash tag, and an escaped brace
  "a:b",
  "}",
  "%7D",
  "{",
  // Control characters, lone surrogates, and a letter of two bytes
  "\0",
  "\n",
  "\ud800",
  "\udc00",
  "ü",
  // A long text, the look of a stored permit, and a name that objects treat specially
  "x".repeat(120),
  "1:1",
  "__proto__",
];

/** Opens a limiter over the store. Its policies are unique to the test. */
export type OpenLimiter = (policies: Readonly<Record<string, PolicyOptions>>) => Limiter;

/** Creates limiters with one policy each, whose names begin with `prefix`, and shortcuts for one key of it. */
export function policiesOf(open: OpenLimiter, prefix: string) {
  let policyCount = 0;
  return (limits: readonly Limit[], settings: Omit<PolicyOptions, "limits"> = {}) => {
    policyCount += 1;
    const policy = `${prefix}-${policyCount}`;
    const limiter = open({ [policy]: { limits, ...settings } });
    const request = { policy, key: "k" };
    const left = async (key = "k") => (await limiter.peek({ policy, key, cost: 0 })).remaining;
    return { limiter, policy, request, left };
  };
}
