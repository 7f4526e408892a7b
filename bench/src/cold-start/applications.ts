// The applications whose cold start is measured. Each is the source of a module that creates a limiter for 100
// requests, and exports `check(key)`.

import { patientOptionsOf } from "../against/checkout.ts";
import { isAllowed, type Verdict } from "../verify.ts";

/** The result of `check`: Tidegate's decision, or whether a peer allowed the request. */
export type Outcome = Verdict | boolean;

/** Returns whether the request was allowed. Throws if the decision is degraded. */
export function readOutcome(outcome: Outcome): boolean {
  return typeof outcome === "boolean" ? outcome : isAllowed(outcome);
}

/** A place for the counts, and the peer to which Tidegate is compared there. */
export interface Setup {
  /** The end of a title. */
  readonly name: string;
  /** Source that declares the Redis client as `client`, for both contenders. Default: they count in memory. */
  readonly client?: string;
  /** Whether the time ends before the first check. */
  readonly skipsCheck?: boolean;
  readonly peer: string;
  readonly peerSource: string;
}

export const SETUPS: readonly Setup[] = [
  {
    name: "in memory",
    peer: "rate-limiter-flexible",
    peerSource: flexibleSource("RateLimiterMemory"),
  },
  {
    name: "with ioredis",
    client: `
      import { Redis } from "ioredis";
      const client = new Redis(process.env.REDIS_URL);`,
    peer: "rate-limiter-flexible",
    peerSource: flexibleSource("RateLimiterRedis", "storeClient: client,"),
  },
  {
    name: "with Upstash",
    // The stand-in for Upstash has no pipelines.
    client: `
      import { Redis } from "@upstash/redis";
      const { REST_URL: url, REST_TOKEN: token } = process.env;
      const client = new Redis({ url, token, enableAutoPipelining: false });`,
    // Node loads its HTTP client for the first request, which would hide the difference between the libraries.
    skipsCheck: true,
    peer: "@upstash/ratelimit",
    peerSource: `
      import { Ratelimit } from "@upstash/ratelimit";
      const limiter = new Ratelimit({ redis: client, limiter: Ratelimit.tokenBucket(10, "1 s", 100) });
      export const check = async (key) => (await limiter.limit(key)).success;`,
  },
];

/** Returns the source of the application with the library of a checkout, without its client. */
export function tidegateSource({ client }: Setup, checkout: string): string {
  const hasStore = client !== undefined;
  const options = JSON.stringify(hasStore ? patientOptionsOf(checkout) : {});
  return `
    import { createLimiter, tokenBucket } from "tidegate";
    ${hasStore ? 'import { redisStore } from "tidegate/redis";' : ""}
    const limiter = createLimiter({
      ${hasStore ? "store: redisStore({ client })," : ""}
      policies: { api: { ...${options}, limits: [tokenBucket({ capacity: 100, refill: "10/s" })] } },
    });
    export const check = (key) => limiter.check({ policy: "api", key });`;
}

function flexibleSource(className: string, storeOption = ""): string {
  return `
    import { ${className} } from "rate-limiter-flexible";
    const limiter = new ${className}({ ${storeOption} points: 100, duration: 10 });
    export const check = (key) =>
      limiter.consume(key).then(
        () => true,
        (reason) => (reason instanceof Error ? Promise.reject(reason) : false),
      );`;
}
