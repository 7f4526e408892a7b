import {
  burst,
  calendarWindow,
  concurrency,
  fixedWindow,
  leakyBucket,
  slidingLog,
  slidingWindow,
  tokenBucket,
} from "tidegate";
import { fc } from "tidegate-test-support/fast-check";

// Valid limits, as a file has them.
const policyName = fc.stringMatching(/^[A-Za-z0-9][A-Za-z0-9._-]{0,20}$/);
const count = fc.integer({ min: 1, max: 1_000_000 });
const unit = fc.constantFrom("ms", "s", "m", "h", "d");
const rate = fc
  .tuple(fc.integer({ min: 1, max: 10_000 }), fc.constantFrom("s", "m", "5s"))
  .map(([units, per]) => `${units}/${per}`);
const bucket = fc.record({
  algorithm: fc.constant("token-bucket" as const),
  capacity: count,
  refill: rate,
});
const duration = fc
  .tuple(fc.integer({ min: 1, max: 999 }), unit)
  .map(([length, of]) => `${length}${of}`);
const soft = fc.boolean();
const windowed = <Name extends string>(algorithm: Name) => {
  return fc.record(
    { algorithm: fc.constant(algorithm), limit: count, window: duration, soft },
    { requiredKeys: ["algorithm", "limit", "window"] },
  );
};
const calendar = fc.record(
  {
    algorithm: fc.constant("calendar-window" as const),
    limit: count,
    per: fc.constantFrom("day" as const, "week" as const, "month" as const),
    timeZone: fc.constantFrom("UTC", "Europe/Berlin", "America/St_Johns"),
    soft,
  },
  { requiredKeys: ["algorithm", "limit", "per"] },
);
const leaky = fc.record({
  algorithm: fc.constant("leaky-bucket" as const),
  rate,
  queue: fc.integer({ min: 0, max: 1_000 }),
});
const bursting = fc.record({
  algorithm: fc.constant("burst" as const),
  rate: fc.integer({ min: 1, max: 100 }).map((units) => `${units}/s`),
  upTo: fc.integer({ min: 101, max: 200 }).map((units) => `${units}/s`),
  for: fc.constantFrom("1s", "5s", "1m"),
});
const anyLimit = fc.oneof(
  bucket,
  windowed("fixed-window"),
  windowed("sliding-window"),
  windowed("sliding-log"),
  calendar,
  leaky,
  bursting,
);

const CONCURRENCY_LIMIT = { algorithm: "concurrency" as const, limit: 3, ttl: "30s" };
export const FACTORIES = {
  "token-bucket": tokenBucket,
  "fixed-window": fixedWindow,
  "sliding-window": slidingWindow,
  "sliding-log": slidingLog,
  "leaky-bucket": leakyBucket,
  "calendar-window": calendarWindow,
  concurrency,
  burst,
} as const;
export interface WrittenLimit {
  readonly algorithm: keyof typeof FACTORIES;
}

/** At most three, because a burst counts as two of a policy's eight limits, and CONCURRENCY_LIMIT may be added. */
const limits = fc
  .array<WrittenLimit>(anyLimit, { minLength: 1, maxLength: 3 })
  .map((list): WrittenLimit[] => list.map((limit, index) => ({ ...limit, name: `limit${index}` })));

/** Up to four overrides with different keys. Each has one effect, and perhaps an end. */
const overridesOf = (limitLists: fc.Arbitrary<WrittenLimit[]>) => {
  const effect = fc.oneof(
    fc.record({ limits: limitLists, only: fc.constant(true) }),
    fc.constant({ unlimited: true }),
    fc.constant({ blocked: true }),
  );
  const until = fc.constantFrom({}, { until: "2027-01-31T12:00:00Z" });
  // A key ends in a letter that is no hexadecimal digit, so that it is never an IPv6 address.
  const keys = fc.uniqueArray(fc.stringMatching(/^[a-z:]{0,8}[g-z]\*?$/), { maxLength: 4 });
  return keys.chain((drawnKeys) => {
    const overrideFor = (key: string) => {
      return fc.tuple(effect, until).map(([does, ends]) => ({ key, ...does, ...ends }));
    };
    return fc.tuple(...drawnKeys.map(overrideFor));
  });
};

/** A valid policy. If it has a concurrency limit, so has each override that replaces its limits. */
const policy = fc
  .oneof(
    limits,
    limits.map((baseLimits) => [...baseLimits, CONCURRENCY_LIMIT]),
  )
  .chain((baseLimits) => {
    const hasConcurrency = baseLimits.includes(CONCURRENCY_LIMIT);
    const overrideLimits = hasConcurrency
      ? limits.map((others) => [...others, CONCURRENCY_LIMIT])
      : limits;
    return fc.record(
      {
        limits: fc.constant(baseLimits),
        nearLimit: fc.constantFrom("80%", 0.5, 1),
        shadow: fc.boolean(),
        idTtl: fc.constantFrom("10s", "1d"),
        timeout: fc.constantFrom("1ms", "50ms", "1s"),
        onStoreFailure: fc.constantFrom("allow", "deny", "local", "share"),
        overrides: overridesOf(overrideLimits),
      },
      { requiredKeys: ["limits"] },
    );
  });
export const validPolicies = fc.dictionary(policyName, policy, { minKeys: 1, maxKeys: 5 });

/** Any value, which is wrong for nearly every setting. */
const anything = fc.anything({
  maxDepth: 2,
  values: [fc.string(), fc.double(), fc.boolean(), fc.constant(null)],
});

/** Rarely replaces a right value by any value, so that many files have no mistake or only one. */
const mostly = <T>(right: fc.Arbitrary<T>) =>
  fc.oneof({ weight: 40, arbitrary: right }, { weight: 1, arbitrary: anything });

/** Leaves out rare settings most of the time. */
const seldom = <T>(right: fc.Arbitrary<T>) =>
  fc.oneof({ weight: 20, arbitrary: fc.constant(undefined) }, { weight: 1, arbitrary: right });

const nearlyValidPort = mostly(fc.integer({ min: 0, max: 9_999 }));
const nearlyValidName = fc.oneof(
  { weight: 20, arbitrary: policyName },
  { weight: 1, arbitrary: fc.string() },
);
const nearlyValidPolicy = fc.record(
  {
    limits: mostly(fc.array(mostly(anyLimit), { minLength: 1, maxLength: 8 })),
    coordination: mostly(fc.constantFrom("local", "central", "hybrid")),
    nearLimit: mostly(fc.constantFrom("80%", 0.5)),
    overrides: mostly(overridesOf(limits)),
    maxOvershoot: seldom(mostly(fc.constantFrom(0, 0.5, 1))),
  },
  { requiredKeys: ["limits"] },
);

/** A whole file, in which any value may be wrong and any two settings may clash. */
export const nearlyValidFile = fc.record(
  {
    store: mostly(
      fc.constantFrom("memory", "redis://h", "redis+cluster://a,b", "redis+sentinel://a/m"),
    ),
    coordination: mostly(fc.constantFrom("local", "local", "central", "hybrid")),
    host: mostly(fc.constantFrom("localhost", "::", "0.0.0.0")),
    ports: mostly(
      fc.record({ http: nearlyValidPort, grpc: nearlyValidPort }, { requiredKeys: [] }),
    ),
    log: mostly(fc.constant({ level: "warn" })),
    drain: mostly(fc.constantFrom({ timeout: "1s" }, { timeout: "1h" })),
    policies: mostly(
      fc.dictionary(nearlyValidName, mostly(nearlyValidPolicy), { minKeys: 1, maxKeys: 3 }),
    ),
  },
  { requiredKeys: ["policies"] },
);
