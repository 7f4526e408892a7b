// The schedulers of the benchmark "jobs": Tidegate and Bottleneck, each under limits that have room for every job.

import { createRequire } from "node:module";
import { Redis } from "ioredis";
import type { Limit } from "tidegate";
import { importLibrary, patientOptionsOf } from "../against/checkout.ts";
import { IS_TRIAL } from "../process/trial.ts";
import { programOf } from "../service/peers.ts";
import { requireAllowed, type Schedule } from "../verify.ts";
import { type BottleneckLimit, CAPACITY, STEADY, type TidegateLimit } from "./workloads.ts";

/** In a trial, every limit has room for one job, and does not refill in time for a second one. */
const chooseSize = (timedSize: number) => (IS_TRIAL ? 1 : timedSize);
const chooseRate = (perSecond: number) => (IS_TRIAL ? "1/m" : `${perSecond}/s`);

type Library = typeof import("tidegate");
type RedisEntryPoint = typeof import("tidegate/redis");

/** Opens the library of a checkout on the Redis at `port`. */
export async function openTidegate(
  checkout: string,
  limit: TidegateLimit,
  port: number,
): Promise<Schedule> {
  const library = (await importLibrary(checkout, ".")) as Library;
  const { redisStore } = (await importLibrary(checkout, "./redis")) as RedisEntryPoint;

  // The client comes from this checkout, because the other one may have no packages installed.
  const client = new Redis({ port, autoResendUnfulfilledCommands: false });
  // Under "deny", a job would wait through an outage unnoticed. Under "allow", its decision shows the outage.
  const policy = {
    limits: [createLimit(library, limit)],
    ...patientOptionsOf(checkout),
    onStoreFailure: "allow",
  } as const;
  const limiter = library.createLimiter({
    store: redisStore({ client, prefix: crypto.randomUUID() }),
    policies: { provider: policy, tenant: policy },
  });
  await limiter.ping();

  const provider = { policy: "provider", key: "mail" } as const;
  const tenant = { policy: "tenant", key: "acme" } as const;
  const requests = limit === "a list of two buckets" ? [provider, tenant] : provider;
  return (job) => limiter.schedule(requests, job).then(requireAllowed);
}

function createLimit(
  { concurrency, leakyBucket, tokenBucket }: Library,
  limit: TidegateLimit,
): Limit {
  switch (limit) {
    case "the provider's bucket":
      return tokenBucket({
        capacity: chooseSize(STEADY.limitPerSecond),
        refill: chooseRate(STEADY.limitPerSecond),
      });
    case "a token bucket":
    case "a list of two buckets":
      return tokenBucket({ capacity: chooseSize(CAPACITY), refill: chooseRate(CAPACITY) });
    case "a leaky bucket":
      return leakyBucket({ rate: chooseRate(CAPACITY), queue: CAPACITY });
    case "permits":
      return concurrency({ limit: chooseSize(CAPACITY), ttl: "30s" });
  }
}

const BOTTLENECK_OPTIONS: Record<BottleneckLimit, object> = {
  "the provider's reservoir": {
    reservoir: chooseSize(STEADY.limitPerSecond),
    reservoirRefreshAmount: STEADY.limitPerSecond,
    reservoirRefreshInterval: IS_TRIAL ? 60_000 : 1_000,
  },
  "a reservoir": { reservoir: chooseSize(CAPACITY) },
  permits: { maxConcurrent: chooseSize(CAPACITY) },
};

/** Opens Bottleneck on the Redis at `port`. */
export async function openBottleneck(limit: BottleneckLimit, port: number): Promise<Schedule> {
  const Bottleneck = createRequire(import.meta.url)(programOf("bottleneck"));
  const limiter = new Bottleneck({
    ...BOTTLENECK_OPTIONS[limit],
    id: crypto.randomUUID(),
    datastore: "ioredis",
    Redis,
    clientOptions: { port },
  });
  await limiter.ready();

  return (job) => limiter.schedule(job);
}
