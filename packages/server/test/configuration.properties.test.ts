// Loading a configuration never throws: it returns either problems with their positions, or a configuration that starts
// a limiter. Three properties check that, on ever worse input: valid policies, files that are nearly right, and random
// bytes. "Written" means plain data as a file has it, before the library's factories have made limits of it.

import assert from "node:assert/strict";
import {
  burst,
  calendarWindow,
  concurrency,
  createLimiter,
  fixedWindow,
  type Limit,
  leakyBucket,
  slidingLog,
  slidingWindow,
  tokenBucket,
} from "tidegate";
import { wrapStore } from "tidegate/internal";
import { fc } from "tidegate-test-support/fast-check";
import { sized } from "tidegate-test-support/size";
import { asShared, type SharedTestStore } from "tidegate-test-support/stores";
import { test } from "vitest";
import { stringify } from "yaml";
import { accepted, load, problemsOf } from "./config/support.ts";

const encoder = new TextEncoder();

// Valid limits, as a file has them.
const name = fc.stringMatching(/^[A-Za-z0-9][A-Za-z0-9._-]{0,20}$/);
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
const limit = fc.integer({ min: 1, max: 1_000_000 });
const windowed = <Name extends string>(algorithm: Name) => {
  return fc.record(
    { algorithm: fc.constant(algorithm), limit, window: duration, soft },
    { requiredKeys: ["algorithm", "limit", "window"] },
  );
};
const calendar = fc.record(
  {
    algorithm: fc.constant("calendar-window" as const),
    limit,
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
const FACTORIES = {
  "token-bucket": tokenBucket,
  "fixed-window": fixedWindow,
  "sliding-window": slidingWindow,
  "sliding-log": slidingLog,
  "leaky-bucket": leakyBucket,
  "calendar-window": calendarWindow,
  concurrency,
  burst,
} as const;
interface WrittenLimit {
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
const policies = fc.dictionary(name, policy, { minKeys: 1, maxKeys: 5 });

/** Returns the limits that the library's factories make of the written ones. */
function toLimits(written: readonly WrittenLimit[]): Limit[] {
  return written.flatMap(({ algorithm, ...rest }) => {
    return FACTORIES[algorithm](rest as never);
  });
}

interface WrittenPolicy {
  readonly limits: readonly WrittenLimit[];
  readonly overrides?: readonly object[] | undefined;
}

/** Returns the policy that loading should give: as written, but with real limits, also in its overrides. */
function toPolicy(written: WrittenPolicy): object {
  const loaded = { ...written, limits: toLimits(written.limits) };
  if (written.overrides === undefined) return loaded;

  const overrides = written.overrides.map((override) => {
    if (!("limits" in override)) return override;
    return { ...override, limits: toLimits(override.limits as WrittenLimit[]) };
  });
  return { ...loaded, overrides };
}

/** Removes functions, which calendars have and which are never equal. */
const withoutFunctions = (policiesMade: object): unknown =>
  JSON.parse(JSON.stringify(policiesMade));

test("valid files are read as written", async () => {
  await fc.assert(
    fc.property(policies, fc.boolean(), async (written, isFlowStyle) => {
      const text = stringify(
        { policies: written },
        { collectionStyle: isFlowStyle ? "flow" : "block" },
      );
      const { policies: read } = accepted(await load(text));

      const expected = Object.fromEntries(
        Object.entries(written).map(([policyName, options]) => [policyName, toPolicy(options)]),
      );

      assert.deepEqual(withoutFunctions(read), withoutFunctions(expected));
      // This throws if the library rejects a policy.
      createLimiter({ policies: read });
    }),
    { numRuns: sized(60) },
  );
});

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

/** A whole file, in which any value may be wrong and any two settings may clash. */
const nearlyValidFile = fc.record(
  {
    store: mostly(
      fc.constantFrom("memory", "redis://h", "redis+cluster://a,b", "redis+sentinel://a/m"),
    ),
    coordination: mostly(fc.constantFrom("local", "local", "central", "hybrid")),
    host: mostly(fc.constantFrom("localhost", "::", "0.0.0.0")),
    ports: mostly(
      fc.record(
        {
          http: mostly(fc.integer({ min: 0, max: 9_999 })),
          grpc: mostly(fc.integer({ min: 0, max: 9_999 })),
        },
        { requiredKeys: [] },
      ),
    ),
    log: mostly(fc.constant({ level: "warn" })),
    drain: mostly(fc.constantFrom({ timeout: "1s" }, { timeout: "1h" })),
    policies: mostly(
      fc.dictionary(
        fc.oneof({ weight: 20, arbitrary: name }, { weight: 1, arbitrary: fc.string() }),
        mostly(
          fc.record(
            {
              limits: mostly(fc.array(mostly(anyLimit), { minLength: 1, maxLength: 8 })),
              coordination: mostly(fc.constantFrom("local", "central", "hybrid")),
              nearLimit: mostly(fc.constantFrom("80%", 0.5)),
              overrides: mostly(overridesOf(limits)),
              maxOvershoot: seldom(mostly(fc.constantFrom(0, 0.5, 1))),
            },
            { requiredKeys: ["limits"] },
          ),
        ),
        { minKeys: 1, maxKeys: 3 },
      ),
    ),
  },
  { requiredKeys: ["policies"] },
);

test("accepted policies create a limiter; rejected ones have a reason", {
  tags: "long",
}, async () => {
  let acceptances = 0;
  await fc.assert(
    fc.property(nearlyValidFile, async (written) => {
      const text = stringify(written, { aliasDuplicateObjects: false });
      const loaded = await load(text);
      if ("problems" in loaded) {
        assert.ok(loaded.problems.length > 0);
        for (const { message, position } of loaded.problems) {
          assert.ok(message.length > 0);
          assert.ok(position !== undefined, message);
          assert.ok(position.line > 0 && position.column > 0, message);
          assert.ok(position.line <= text.split("\n").length + 1, message);
        }
        return;
      }

      acceptances += 1;
      const { configuration } = loaded;
      const { coordination, store } = configuration;
      createLimiter({
        policies: configuration.policies,
        ...(coordination === undefined ? {} : { coordination }),
        ...(store === "memory" ? {} : { store: wrapStore(sharedStore()) }),
      });
    }),
    { numRuns: 300 },
  );
  assert.ok(acceptances >= 10, `only ${acceptances} were accepted`);
});

test("reading never throws, whatever the bytes", async () => {
  const yamlFragments = fc.constantFrom(
    ..."ab:{}[],&*!|>'\"%@`#-?<~ \t\n\r0",
    "policies",
    "limits",
    "\u0000",
    "\ufeff",
    "é",
  );
  const texts = fc
    .array(yamlFragments, { maxLength: 40 })
    .map((parts) => encoder.encode(parts.join("")));

  await fc.assert(
    fc.property(fc.oneof(texts, fc.uint8Array({ maxLength: 60 })), async (bytes) => {
      assert.ok((await problemsOf(bytes)).length > 0);
    }),
    { numRuns: sized(2_000) },
  );
});

/** Returns a store that passes for a shared one, and must never be called. */
function sharedStore(): SharedTestStore {
  const unused = () => {
    throw new Error("never asked");
  };
  return asShared({
    check: unused,
    peek: unused,
    run: unused,
    split: unused,
    ping: unused,
    attach() {},
    detach() {},
  });
}
