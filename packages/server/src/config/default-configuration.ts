// The configuration of a service without a file: safe defaults, and policies to try out.

import { concurrency, fixedWindow, type PolicyOptions, tokenBucket } from "tidegate";
import type { Configuration } from "../configuration.ts";

/**
 * The policies of a service without a file. `api`: bursts of 100, refilled at 10 per second, and at most 1,000 in any
 * clock minute. `login`: 5 at once, refilled at one per 12 seconds, so that the sixth try in a row is denied. `jobs`: 3
 * permits, each held for at most 30 seconds.
 * tidegate.example.yaml contains the same policies; a test compares them.
 */
export const EXAMPLE_POLICIES: Readonly<Record<string, PolicyOptions>> = {
  api: {
    limits: [
      tokenBucket({ capacity: 100, refill: "10/s", name: "burst" }),
      fixedWindow({ limit: 1_000, window: "1m", name: "minute" }),
    ],
  },
  login: { limits: [tokenBucket({ capacity: 5, refill: "5/1m" })] },
  jobs: { limits: [concurrency({ limit: 3, ttl: "30s" })] },
};

/** The defaults of all settings, except those of gossip. */
export const DEFAULT_SETTINGS = {
  host: "127.0.0.1",
  httpPort: 8080,
  grpcPort: 8081,
  adminPort: 8082,
  store: "memory",
  logLevel: "info",
  drainTimeoutMs: 10_000,
} as const satisfies Omit<Configuration, "policies">;
