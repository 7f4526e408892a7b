// Wrong options throw when a limit, a limiter or a store is created, and the message names the problem and the remedy.
// Each row has a title, the call, and the whole message of its INVALID_OPTION error. untyped() lets a wrong value pass
// the compiler, as it would in JavaScript.

import {
  calendarWindow,
  concurrency,
  createLimiter,
  fixedWindow,
  memoryStore,
  tokenBucket,
} from "tidegate";
import { NONE_OR_UNLIMITED } from "../../src/options/options.ts";
import { type Rejected, testRejected, untyped } from "../support/rejected-options.ts";

const api = { limits: [tokenBucket({ capacity: 10, refill: "1/s" })] };

// The parts that several messages share.
const DURATION = 'a duration such as "500ms", "10s", "1m", "2h" or "1d"';
const NAME = '1 to 64 letters, digits, ".", "_" or "-", starting with a letter or digit';
const RATE = 'a rate such as "10/s", "100/15m" or "1/30d" (whole units)';

const AMOUNTS_AND_RATES: Rejected[] = [
  [
    "capacity negative",
    () => tokenBucket({ capacity: -1, refill: "1/s" }),
    `capacity must be a positive integer, got -1 (${NONE_OR_UNLIMITED})`,
  ],
  [
    "capacity 0",
    () => tokenBucket({ capacity: 0, refill: "1/s" }),
    `capacity must be a positive integer, got 0 (${NONE_OR_UNLIMITED})`,
  ],
  [
    "capacity fraction",
    () => tokenBucket({ capacity: 0.5, refill: "1/s" }),
    "capacity must be a positive integer, got 0.5",
  ],
  [
    "capacity NaN",
    () => tokenBucket({ capacity: Number.NaN, refill: "1/s" }),
    "capacity must be a positive integer, got NaN",
  ],
  [
    "capacity text",
    () => tokenBucket({ capacity: untyped("10"), refill: "1/s" }),
    'capacity must be a positive integer, got "10"',
  ],
  [
    "capacity missing",
    () => tokenBucket(untyped({ refill: "1/s" })),
    "capacity must be a positive integer, got nothing",
  ],
  [
    "capacity too large",
    () => tokenBucket({ capacity: 1e15, refill: "1/ms" }),
    "capacity must be at most 999999999999999, got 1000000000000000 (larger counts would not be exact)",
  ],
  [
    "refill not exact",
    () => tokenBucket({ capacity: 9e12, refill: "9999999999989/d" }),
    'refill must be a rate that stays exact with a capacity of 9000000000000, got "9999999999989/d" ' +
      "(write one with fewer digits, or use a window)",
  ],
  [
    "too many permits",
    () => concurrency({ limit: 1_000_001, ttl: "1s" }),
    "limit must be at most 1000000, got 1000001 (each permit needs memory)",
  ],
  [
    "refill per nothing",
    () => tokenBucket({ capacity: 1, refill: "10" }),
    `refill must be ${RATE}, got "10"`,
  ],
  [
    "refill 0",
    () => tokenBucket({ capacity: 1, refill: "0/s" }),
    `refill must be ${RATE}, got "0/s" (${NONE_OR_UNLIMITED})`,
  ],
  [
    "refill fraction",
    () => tokenBucket({ capacity: 1, refill: "0.5/s" }),
    `refill must be ${RATE}, got "0.5/s" (the amount must be a whole number: write "1/2s")`,
  ],
  [
    "refill too slow",
    () => tokenBucket({ capacity: 1_000_000, refill: "1/1d" }),
    'refill must fill a capacity of 1000000 within 36500d, got "1/1d"',
  ],
  [
    "option unknown",
    () => tokenBucket(untyped({ capacity: 1, refill: "1/s", refil: 1 })),
    'unknown option "refil" of tokenBucket; did you mean "refill"?',
  ],
  [
    "options missing",
    () => tokenBucket(untyped(undefined)),
    "tokenBucket must be an object with capacity, refill, name, unit, soft, got nothing",
  ],
  [
    "refill over nothing",
    () => tokenBucket({ capacity: 1, refill: "10/0s" }),
    'refill must be a rate over 1ms to 36500d in whole milliseconds, such as "10/s", "100/15m" or "1/30d", ' +
      'got "10/0s"',
  ],
];

const WINDOWS: Rejected[] = [
  [
    "limit -1",
    () => fixedWindow({ limit: -1, window: "1m" }),
    `limit must be 0 or a positive integer, got -1 (${NONE_OR_UNLIMITED})`,
  ],
  [
    "window 0",
    () => fixedWindow({ limit: 1, window: 0 as never }),
    `window must be ${DURATION}, from 1ms to 36500d in whole milliseconds, got 0`,
  ],
  [
    "window fraction",
    () => fixedWindow({ limit: 1, window: 0.5 as never }),
    `window must be ${DURATION}, from 1ms to 36500d in whole milliseconds, got 0.5`,
  ],
  [
    "window in months",
    () => fixedWindow({ limit: 1, window: "1month" }),
    `window must be ${DURATION}, got "1month" (read "1", but months and years have no fixed length; ` +
      "the algorithm calendar-window counts by the calendar)",
  ],
  [
    "time zone unknown",
    () => calendarWindow({ limit: 1, per: "day", timeZone: "PST" }),
    'timeZone must be a time zone such as "Europe/Berlin", "UTC" or "UTC+05:30", got "PST"',
  ],
  [
    "start of a day",
    () => calendarWindow({ limit: 1, per: "day", startsOn: 6 }),
    "startsOn must be left out for days, got 6",
  ],
  [
    "a time of day that does not exist",
    () => calendarWindow({ limit: 1, per: "day", startsAt: "24:00" }),
    'startsAt must be a time of day such as "14:30" or "14:30:05", got "24:00"',
  ],
  [
    "start of a week",
    () => calendarWindow({ limit: 1, per: "week", startsOn: "sonday" }),
    "startsOn must be monday, tuesday, wednesday, thursday, friday, saturday or sunday, " +
      'got "sonday"; did you mean monday?',
  ],
  [
    "start of a month",
    () => calendarWindow({ limit: 1, per: "month", startsOn: 32 }),
    "startsOn must be a whole number from 1 to 31, got 32",
  ],
  [
    "start of a year",
    () => calendarWindow({ limit: 1, per: "year", startsOn: "02-29" }),
    'startsOn must be month and day of each year, such as "04-01", got "02-29"',
  ],
];

const NAMES_AND_POLICIES: Rejected[] = [
  [
    "name with a space",
    () => fixedWindow({ limit: 1, window: "1m", name: "per minute" }),
    `name must be ${NAME}, got "per minute"`,
  ],
  [
    "no policies",
    () => createLimiter({ policies: {} }),
    "policies must be an object with at least one policy, got {}",
  ],
  [
    "policy name",
    () => createLimiter({ policies: { "a:b": api } }),
    `policies["a:b"]: the name of a policy must be ${NAME}, got "a:b"`,
  ],
  [
    "limits empty",
    () => createLimiter({ policies: { api: { limits: [] } } }),
    "policies.api.limits must be a list of 1 to 8 limits, got []",
  ],
  [
    "limit without an algorithm",
    () => createLimiter({ policies: { api: { limits: [untyped({ capacity: 1 })] } } }),
    "policies.api.limits[0].algorithm must be token-bucket, fixed-window, sliding-window, sliding-log, " +
      "leaky-bucket, calendar-window, concurrency or burst, got nothing",
  ],
  [
    "limit names twice",
    () =>
      createLimiter({
        policies: {
          api: {
            limits: [
              fixedWindow({ limit: 1, window: "1m", name: "x" }),
              fixedWindow({ limit: 2, window: "1h", name: "x" }),
            ],
          },
        },
      }),
    'policies.api.limits must have unique names, got "x" twice',
  ],
  [
    "policy option unknown",
    () => createLimiter({ policies: { api: { ...api, onFailure: "deny" } as never } }),
    'unknown option "onFailure" of policies.api; expected one of limits, plans, coordination, ' +
      "overrides, nearLimit, thresholds, " +
      "shadow, blockFor, idTtl, timeout, onStoreFailure, " +
      "maxOvershoot, minCredit, partition, regions",
  ],
  [
    "limiter option unknown",
    () => createLimiter(untyped({ policies: { api }, stores: 1 })),
    'unknown option "stores" of createLimiter; did you mean "store"?',
  ],
  [
    "a copy of a limit with a wrong number",
    () =>
      createLimiter({
        policies: { api: { limits: [{ ...fixedWindow({ limit: 1, window: "1m" }), limit: 0.5 }] } },
      }),
    "policies.api.limits[0].limit must be 0 or a positive integer, got 0.5",
  ],
  [
    "a hole among limits",
    () => createLimiter({ policies: { api: { limits: new Array(1) } } }),
    "policies.api.limits[0] must be a limit such as " +
      '{ algorithm: "token-bucket", capacity: 100, refill: "10/s" }, got nothing',
  ],
  [
    "policies as a list",
    () => createLimiter({ policies: [api] as never }),
    "policies must be an object with at least one policy, got [{ limits }]",
  ],
];

const STORE_FAILURES: Rejected[] = [
  [
    "timeout of 0",
    () => createLimiter({ policies: { api: { ...api, timeout: 0 } } }),
    'policies.api.timeout must be a duration such as "500ms", "10s", "1m", "2h" or "1d", ' +
      "from 1ms to 36500d in whole milliseconds, got 0",
  ],
  [
    "timeout too long",
    () => createLimiter({ policies: { api: { ...api, timeout: "2s" } } }),
    'policies.api.timeout must be a duration of at most 1s, got "2s"',
  ],
  [
    "failure policy unknown",
    () => createLimiter({ policies: { api: { ...api, onStoreFailure: untyped("open") } } }),
    'policies.api.onStoreFailure must be allow, deny, local or share, got "open"',
  ],
  [
    "no nodes",
    () => createLimiter({ policies: { api }, expectedNodes: 0 }),
    "expectedNodes must be a positive integer, got 0",
  ],
  [
    "too many nodes",
    () => createLimiter({ policies: { api }, expectedNodes: 10_001 }),
    "expectedNodes must be at most 10000, got 10001",
  ],
  [
    "fraction of a node",
    () => createLimiter({ policies: { api }, expectedNodes: 1.5 }),
    "expectedNodes must be a positive integer, got 1.5",
  ],
  [
    "failure policy without a store",
    () => {
      const localPolicy = { ...api, coordination: "local", onStoreFailure: "deny" } as const;
      return createLimiter({ policies: { api: localPolicy } });
    },
    'policies.api.onStoreFailure must be left out for coordination "local", which uses no store, got "deny"',
  ],
  [
    "expectedNodes without a shared store",
    () => createLimiter({ policies: { api }, expectedNodes: 3 }),
    "expectedNodes must be left out without a shared store, because each node has the whole limit, got 3",
  ],
];

const COORDINATION: Rejected[] = [
  [
    "coordination unknown",
    () => createLimiter({ policies: { api }, coordination: untyped("gosip") }),
    'coordination must be local, central, hybrid or gossip, got "gosip"; did you mean gossip?',
  ],
  [
    "gossip without a transport",
    () => createLimiter({ policies: { api }, coordination: "gossip" }),
    'coordination "gossip" needs the option gossip: gossip({ transport, secret }), from "tidegate/gossip"',
  ],
  [
    "gossip option with another coordination",
    () => createLimiter({ policies: { api: { ...api, partition: "share" } } }),
    'policies.api.partition must be left out: it applies to coordination "gossip", not to "local", got "share"',
  ],
  [
    "blockFor with gossip",
    () => createLimiter({ policies: { api: { ...api, blockFor: "15m", coordination: "gossip" } } }),
    'policies.api.blockFor must be left out: it applies to coordination "central" and "local", not to "gossip", ' +
      'got "15m"',
  ],
  [
    "coordination of a policy",
    () => createLimiter({ policies: { api: { ...api, coordination: untyped("x") } } }),
    'policies.api.coordination must be local, central, hybrid or gossip, got "x"',
  ],
  [
    "central in memory",
    () => createLimiter({ policies: { api }, coordination: "central" }),
    'coordination "central" needs a store that nodes share, such as redisStore(), got a memory store; ' +
      'pass a redisStore(), or set coordination to "local"; in a test, pass a manualClock() and no store',
  ],
];

const STORES: Rejected[] = [
  [
    "store not made",
    () => createLimiter({ policies: { api }, store: untyped("redis://localhost") }),
    "store must be a store made by a function such as redisStore() or postgresStore(), got a string; " +
      "for a URL or a client, write redisStore({ url }) or redisStore({ client })",
  ],
  ["maxBytes 0", () => memoryStore({ maxBytes: 0 }), "maxBytes must be a positive integer, got 0"],
  [
    "clock invalid",
    () => memoryStore({ clock: untyped({}) }),
    "clock must be a clock in whole microseconds, such as { now: () => 1_000 * Date.now() }, got {}",
  ],
];

testRejected([
  ...AMOUNTS_AND_RATES,
  ...WINDOWS,
  ...NAMES_AND_POLICIES,
  ...STORE_FAILURES,
  ...COORDINATION,
  ...STORES,
]);
