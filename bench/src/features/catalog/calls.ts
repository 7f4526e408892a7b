// The limiter's calls other than `check`, and the login that is built on them.

import { createRequire } from "node:module";
import { concurrency, type Limiter, type Requests } from "tidegate";
import { attemptLogin, loginPolicies } from "tidegate/login";
import { IS_TRIAL } from "../../process/trial.ts";
import { programOf } from "../../service/peers.ts";
import {
  isAllowed,
  requireAllowed,
  requireSettled,
  type Verdict,
  verifyScheduler,
} from "../../verify.ts";
import {
  addressOf,
  alone,
  type Call,
  type Input,
  keys,
  patiently,
  plainPolicy,
  type Setting,
  type Subject,
} from "../case.ts";
import type { CreateFlexible } from "../interfaces/flexible.ts";
import { CLUSTER, IN_REDIS, MAP, MEMORY, POSTGRES, REDIS, SQLITE } from "../interfaces/limiters.ts";
import { CLIENT } from "../interfaces/service.ts";
import type { Target } from "../table.ts";
import type { Combination, Context, Feature } from "./call-case.ts";
import { FEW, MANY, MEMORY_AND_REDIS } from "./inputs.ts";

const LOGIN_GUESSES = 5;

const beside = (size: number): Input => ({ size, noun: "other permits", keys: 1, inFlight: 1 });

/** Like MEMORY_AND_REDIS, with a target for a few keys in memory. */
function inMemoryAndRedis(target: Target): Combination[] {
  return [
    [[MEMORY], [FEW], target],
    [[MEMORY], [MANY]],
    [[REDIS], [FEW, MANY]],
  ];
}

async function reserveAndSettle(
  limiter: Limiter,
  request: Requests,
  used?: number,
): Promise<Verdict> {
  const reservation = await limiter.reserve(request);
  if (!isAllowed(reservation)) return reservation;
  return requireSettled(await limiter.settle(reservation, used));
}

/** Charges each key once, so that `read` finds a count. A trial charges before each read, to reach the limit. */
async function reading(charge: Call, read: Call, { keys }: Setting): Promise<Call> {
  if (IS_TRIAL)
    return (index) =>
      charge(index)
        .catch(() => {})
        .then(() => read(index));
  for (let first = 0; first < keys.length; first += FEW.keys) {
    await Promise.all(keys.slice(first, first + FEW.keys).map((_, index) => charge(first + index)));
  }
  return read;
}

function readingWith(read: (context: Context) => Call): NonNullable<Feature["open"]> {
  return (context) => {
    const charge = (index: number) => context.limiter.check(context.request(index));
    return reading(charge, read(context), context);
  };
}

async function flexibleGet(create: CreateFlexible, setting: Setting): Promise<Call> {
  const limiter = await create();
  const { keys } = setting;
  const read = async (index: number) => (await limiter.get(keys[index]!))!.remainingPoints > 0;
  return reading((index) => limiter.consume(keys[index]!), read, setting);
}

async function openBottleneck({ limit, server, id }: Setting): Promise<Subject> {
  const Bottleneck = createRequire(import.meta.url)(programOf("bottleneck"));
  const { Redis } = await import("ioredis");
  const clientOptions = server && { port: Number(new URL(server.url).port) };
  const store = clientOptions && { datastore: "ioredis", Redis, clientOptions };
  const limiter = new Bottleneck({ id, reservoir: IS_TRIAL ? 1 : limit, ...store });
  await limiter.ready();
  return {
    call: () => limiter.schedule(async () => true),
    trial: () => verifyScheduler("Bottleneck", (job) => limiter.schedule(job)),
  };
}

const SCHEDULE: Omit<Feature, "on"> = {
  name: "`schedule`",
  // Under "deny", a job would wait through an outage unnoticed.
  policy: (limit) => ({ ...plainPolicy(IS_TRIAL ? 1 : limit), onStoreFailure: "allow" }),
  open: ({ limiter, request }): Subject => ({
    call: (index) => limiter.schedule(request(index), async () => {}),
    trial: () =>
      verifyScheduler("Tidegate", (job) => limiter.schedule(request(0), job, { maxWait: "2h" })),
  }),
};

function login(isRight: boolean): Pick<Feature, "morePolicies" | "open" | "flexible"> {
  // A trial needs wrong guesses to reach the lock.
  const verify = () => isRight && !IS_TRIAL;
  return {
    morePolicies: loginPolicies(),
    open({ limiter, keys }) {
      const ips = keys.map((_, index) => addressOf(index));
      return async (index) => {
        const attempt = { limiter, account: keys[index]!, ip: ips[index]!, verify };
        const { outcome } = await attemptLogin(attempt);
        if (outcome === "unavailable") throw new Error("a login was unavailable");
        return outcome !== "locked";
      };
    },
    // Its recipe reads three counters first, and charges them after a wrong guess.
    async flexible(create, { id, keys }) {
      const names = ["pair", "address", "account"];
      const counters = await Promise.all(
        names.map((name) => create({ keyPrefix: `${id}:${name}`, points: LOGIN_GUESSES })),
      );
      return async (index) => {
        const key = keys[index]!;
        const counts = await Promise.all(counters.map((counter) => counter.get(key)));
        if (counts.some((count) => count?.remainingPoints === 0)) return false;
        if (!verify()) await Promise.all(counters.map((counter) => counter.consume(key)));
        return true;
      };
    },
  };
}

export const CALLS: readonly Feature[] = [
  {
    name: "`peek`",
    on: inMemoryAndRedis({ atMost: 3, of: "peer" }),
    open: readingWith(
      ({ limiter, request }) =>
        (index) =>
          limiter.peek(request(index)),
    ),
    flexible: flexibleGet,
  },
  {
    name: "`usage`",
    on: [...inMemoryAndRedis({ atMost: 6, of: "peer" }), [[CLIENT], [FEW]]],
    open: readingWith(({ limiter, request }) => async (index) => {
      const { limits } = await limiter.usage(request(index));
      return limits[0]!.remaining > 0;
    }),
    flexible: flexibleGet,
  },
  {
    name: "`reserve` and `settle`",
    on: [MEMORY_AND_REDIS, [[CLUSTER, SQLITE, POSTGRES, MAP, CLIENT], [FEW]]],
    open:
      ({ limiter, policy, keys }) =>
      (index) =>
        reserveAndSettle(limiter, { policy, key: keys[index]!, cost: 2 }, 1),
    async flexible(create, { keys }) {
      const limiter = await create();
      return async (index) => {
        await limiter.consume(keys[index]!, 2);
        return limiter.reward(keys[index]!, 1);
      };
    },
  },
  {
    name: "a permit",
    on: [
      [[MEMORY, REDIS, SQLITE, POSTGRES], [beside(5)]],
      [[MEMORY, REDIS], [beside(1_000)]],
      [[SQLITE, POSTGRES], [beside(1_000)], { atMost: 5, of: "plain" }],
    ],
    async open({ limiter, policy, request, input }) {
      // One permit is free, so the row fails unless it comes back.
      const limits = [concurrency({ limit: input.size + 1, ttl: "1h" })];
      limiter.setPolicy(policy, patiently({ limits }));
      for (let held = 0; held < input.size; held += 1) {
        requireAllowed(await limiter.reserve(request(0), { ttl: "1h" }));
      }
      return (index) => reserveAndSettle(limiter, request(index));
    },
  },
  {
    ...SCHEDULE,
    on: [[[MEMORY, REDIS], [FEW]]],
    peer: { name: "Bottleneck", open: openBottleneck },
  },
  // Bottleneck has one count for all jobs, so it is no peer here.
  { ...SCHEDULE, on: [[[MEMORY, REDIS], [MANY]]] },
  { name: "correct login", on: inMemoryAndRedis({ atMost: 40, of: "peer" }), ...login(true) },
  {
    name: "guess at a locked login",
    on: [
      [[MEMORY], [FEW], { atMost: 8, of: "peer" }],
      [[REDIS], [FEW]],
      [[IN_REDIS], [alone(keys(1)), FEW], { atMost: 0.03, of: "plain" }],
    ],
    expects: "denied",
    ...login(false),
  },
];
