// The features that are one check with a special policy or request.

import { setTimeout as sleep } from "node:timers/promises";
import { RateLimiterUnion } from "rate-limiter-flexible";
import { calendarWindow, createLimiter, type Limit, slidingWindow, tokenBucket } from "tidegate";
import { IS_TRIAL } from "../../process/trial.ts";
import { requireAllowed, TRIAL_LIMIT } from "../../verify.ts";
import { alone, keys, patiently, plainPolicy, rateOf } from "../case.ts";
import {
  CLUSTER,
  GOSSIP,
  HYBRID,
  MAP,
  MEMORY,
  POSTGRES,
  REDIS,
  REDIS_TLS,
  SQLITE,
} from "../interfaces/limiters.ts";
import { CLIENT, CLIENT_TLS, GRPC, HTTP } from "../interfaces/service.ts";
import { consuming, type Feature, PLAIN_CHECK } from "./call-case.ts";
import { EVERY_FRONTEND, FEW, MANY, MEMORY_AND_REDIS } from "./inputs.ts";

/** A window of this length has a span for each twentieth. */
const SPANS_WINDOW_MS = 1_000;

const customers = (size: number) => keys(size, "customers");
const monthly = (limit: number) => calendarWindow({ name: "month", limit, per: "month" });
const withPlans = (limit: number) => ({
  limits: [rateOf(1)],
  plans: { pro: [rateOf(limit)], team: [rateOf(limit + 1)] },
});

/** Each request brings a new list of limits, as one that an application builds from its database. */
function ownLimits(name: string, limitOf: (limit: number, index: number) => Limit): Feature {
  return {
    name,
    on: [
      [[MEMORY], [100, 2_000, 100_000].map(customers), { atMost: 15, of: "plain" }],
      [[REDIS], [100, 10_000].map(customers)],
      [[HTTP, GRPC], [customers(2_000)]],
    ],
    open:
      ({ limiter, policy, keys, limit }) =>
      (index) =>
        limiter.check({ policy, key: keys[index]!, limits: [limitOf(limit, index)] }),
  };
}

/** Each customer's period starts on another day or at another second. */
function billingDay(limit: number, index: number): Limit {
  const startsAt = new Date(1_000 * Math.floor(index / 28)).toISOString().slice(11, 19);
  return calendarWindow({
    name: "month",
    limit,
    per: "month",
    startsOn: 1 + (index % 28),
    startsAt,
  });
}

export const CHECKS: readonly Feature[] = [
  {
    ...PLAIN_CHECK,
    on: [
      MEMORY_AND_REDIS,
      [
        [CLUSTER, HYBRID, GOSSIP],
        [FEW, MANY],
      ],
      [[REDIS_TLS, CLIENT_TLS, MAP], [FEW]],
      [[SQLITE, POSTGRES], [keys(1)], { atMost: 1.5, of: "peer" }],
      EVERY_FRONTEND,
    ],
  },
  {
    name: "denial",
    on: [[[MEMORY, REDIS, CLUSTER], [FEW]], EVERY_FRONTEND],
    expects: "denied",
    flexible: consuming({ inMemoryBlockOnConsumed: TRIAL_LIMIT + 1 }),
  },
  {
    name: "sliding window",
    on: [MEMORY_AND_REDIS],
    policy: (limit) => ({ limits: [slidingWindow({ limit, window: "1h" })] }),
  },
  {
    name: "sliding window, all spans in use",
    on: [[[MEMORY, REDIS], [keys(1)]]],
    policy: (limit) => ({ limits: [slidingWindow({ limit, window: `${SPANS_WINDOW_MS}ms` })] }),
    async open({ limiter, request }) {
      if (!IS_TRIAL) {
        // This keeps the spans filled while other contenders have their turn.
        setInterval(() => limiter.check(request(0)).then(requireAllowed), SPANS_WINDOW_MS / 20);
        await sleep(SPANS_WINDOW_MS);
      }
      return (index) => limiter.check(request(index));
    },
  },
  {
    name: "three limits",
    on: [MEMORY_AND_REDIS],
    policy: (limit) => ({
      limits: [rateOf(limit), tokenBucket({ capacity: limit, refill: "10/s" }), monthly(limit)],
    }),
    async flexible(create, { id, keys }) {
      const parts = [1, 2, 3].map((part) => create({ keyPrefix: `${id}:${part}` }));
      const union = new RateLimiterUnion(...(await Promise.all(parts)));
      return (index) => union.consume(keys[index]!).then(() => true);
    },
  },
  {
    name: "list of two",
    on: [MEMORY_AND_REDIS, [[CLUSTER, MAP, CLIENT], [FEW]]],
    open({ limiter, policy, keys, request }) {
      const organisations = keys.map((key) => `org:${key}`);
      return (index) => limiter.check([request(index), { policy, key: organisations[index]! }]);
    },
  },
  {
    name: "plan",
    on: [MEMORY_AND_REDIS, [[MAP], [FEW]], EVERY_FRONTEND],
    policy: withPlans,
    open:
      ({ limiter, policy, keys }) =>
      (index) =>
        limiter.check({ policy, key: keys[index]!, plan: "pro" }),
  },
  {
    name: "stored plan, changed by each check",
    on: [[[MEMORY, REDIS], [FEW]]],
    policy: withPlans,
    open({ limiter, policy, keys }) {
      const plans = keys.map(() => "pro");
      return (index) => {
        plans[index] = plans[index] === "pro" ? "team" : "pro";
        return limiter.check({ policy, key: keys[index]!, plan: plans[index] });
      };
    },
  },
  ownLimits("own `limits`", (limit, index) => rateOf(limit + index)),
  ownLimits("own billing day", billingDay),
  {
    name: "request id",
    on: [MEMORY_AND_REDIS, EVERY_FRONTEND],
    open({ limiter, request, id }) {
      let sent = 0;
      return (index) => limiter.check(request(index), { id: `${id}-${sent++}` });
    },
  },
  {
    name: "grant",
    on: [MEMORY_AND_REDIS],
    // Without its grant, a key could send only one request.
    policy: () => ({ limits: [monthly(1)] }),
    open({ limiter, policy, keys, request, limit }) {
      const grants = keys.map((id, index) =>
        limiter.prepareGrant(request(index), { id, units: limit, limit: "month" }),
      );
      return (index) => limiter.check({ policy, key: keys[index]!, grants: [grants[index]!] });
    },
  },
  {
    name: "thresholds",
    on: [[[MEMORY, REDIS], [FEW]]],
    policy: (limit) => ({ limits: [monthly(limit)], thresholds: { month: ["80%", "100%"] } }),
  },
  {
    name: "`blockFor`",
    on: [MEMORY_AND_REDIS],
    policy: (limit) => ({ ...plainPolicy(limit), blockFor: "15m" }),
    flexible: consuming({ blockDuration: 900 }),
  },
  {
    name: "an override for each key",
    on: [MEMORY_AND_REDIS],
    policy: () => plainPolicy(1),
    open({ limiter, policy, keys, request, limit }) {
      for (const [index, key] of keys.entries()) {
        limiter.setOverride(policy, key, { limits: [rateOf(limit + index)] });
      }
      return (index) => limiter.check(request(index));
    },
  },
  {
    name: "a new limiter and `redisStore` for each request",
    on: [[[REDIS], [alone(FEW)], { atMost: 1, of: "scripts" }]],
    async open({ server, policy, request, limit }) {
      const { Redis } = await import("ioredis");
      const { redisStore } = await import("tidegate/redis");
      const client = new Redis(server.url, { autoResendUnfulfilledCommands: false });
      await client.ping();

      let scripts = 0;
      const sendCommand = client.sendCommand.bind(client);
      client.sendCommand = (command, stream) => {
        if (/^(eval|fcall)/i.test(command.name)) scripts += 1;
        return sendCommand(command, stream);
      };
      const call = (index: number) => {
        const policies = { [policy]: patiently(plainPolicy(limit)) };
        return createLimiter({ store: redisStore({ client }), policies }).check(request(index));
      };
      return { call, countScripts: () => scripts };
    },
    flexible:
      async (create, { keys }) =>
      async (index) =>
        (await create()).consume(keys[index]!),
  },
];
