// The set-up of the client's tests: `serve` starts a real service with known policies, and `connect` creates a client
// for it. Both are stopped when the test ends.

import { join } from "node:path";
import {
  type CheckRequest,
  concurrency,
  type Limiter,
  type PolicyOptions,
  tokenBucket,
} from "tidegate";
import { type ClientOptions, createClient } from "tidegate-client";
import type { Scope } from "tidegate-test-support/suite-scope";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { PERMISSIONS } from "../../server/src/access/caller.ts";
import { hashToken } from "../../server/src/access/token.ts";
import type { Configuration } from "../../server/src/configuration.ts";
import type { ServicePorts } from "../../server/src/service.ts";
import { startTestService } from "../../server/test/service-support.ts";

/** Limits that regain no unit during a test. */
export const upTo = (capacity: number) => [tokenBucket({ capacity, refill: "1/1d" })];

const tokens = (capacity: number) =>
  tokenBucket({ capacity, refill: "1/1d", name: "tokens", unit: "tokens" });

export const POLICIES = {
  api: {
    limits: upTo(4),
    overrides: [
      { key: "vip-*", limits: upTo(9) },
      { key: "mallory", blocked: true },
    ],
  },
  ai: {
    limits: [tokens(100), concurrency({ limit: 1, ttl: "1h", name: "calls" })],
    plans: { pro: [tokens(1_000)] },
    overrides: [
      { key: "vip", limits: [tokenBucket({ capacity: 9, refill: "1/1d", name: "extra" })] },
    ],
    onStoreFailure: "local",
  },
  strict: { limits: upTo(4), onStoreFailure: "deny" },
  shared: { limits: upTo(4), onStoreFailure: "share" },
  jobs: { limits: [concurrency({ limit: 1, ttl: "1h" })], onStoreFailure: "local" },
} satisfies Record<string, PolicyOptions>;

// A request of the same key for each of the policies.
export const API = { policy: "api", key: "ada" };
export const AI = { policy: "ai", key: "ada", cost: { tokens: 60 } };
export const JOB = { policy: "jobs", key: "ada" };
export const SHARED = { ...API, policy: "shared" };

/** The token of each caller is its name. */
export const access: NonNullable<Configuration["access"]> = {
  callers: {
    root: { permissions: PERMISSIONS, tokenHash: [hashToken("root")] },
    shop: { permissions: ["check"], policies: ["api"], tokenHash: [hashToken("shop")] },
  },
};

/** A request with the longest key, in a character that takes six bytes in JSON. */
export const LONGEST = { policy: "api", key: "vip-".padEnd(65_536, "\0") };

/** Starts a service, by default with POLICIES, and stops it after the test. */
export async function serve(
  t: Scope,
  configuration: Partial<Configuration> = {},
  ports?: ServicePorts,
) {
  const started = await startTestService(t, { policies: POLICIES, ...configuration }, ports);
  const { port } = started.service.addresses.http;
  return { ...started, port, url: `http://127.0.0.1:${port}` };
}

/** Creates a silent client. Its timeout is so long that even a busy machine meets it. */
export function connect(t: Scope, options: ClientOptions): Limiter {
  const client = createClient({
    timeout: "1m",
    telemetry: { onWarning() {} },
    ...options,
  });
  t.onTestFinished(() => client.close());
  return client;
}

/** Returns the path for a Unix socket, at which nothing listens yet. */
export function socketPath(): string {
  const directory = temporaryFolder("client");
  return join(directory, "http.sock");
}

/** Checks a request, and returns the source and the outcome, such as "fail-open allows". */
export async function decide(client: Limiter, request: CheckRequest = API): Promise<string> {
  const { source, allowed } = await client.check(request);
  return `${source} ${allowed ? "allows" : "denies"}`;
}

/** Returns a `fetch` for a client, which fails while the test sets `isDown`. */
export function createNetwork() {
  const network = {
    isDown: false,
    /** The number of requests that carried calls. Each call names a "method", and a probe has none. */
    batches: 0,
    fetch(url: string, init: RequestInit) {
      if (String(init.body).includes("method")) network.batches += 1;
      return network.isDown ? Promise.reject(new Error("down")) : fetch(url, init);
    },
  };
  return network;
}
