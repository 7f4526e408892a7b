// While no limit is reached, a middleware must change nothing but add our headers. To check that, an application runs
// twice on a host (a web framework with its server): plain, and limited by the middleware. `compare` sends each request
// of features.ts to both, and compares all that a caller can see.

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { eventually } from "tidegate-test-support/eventually";
import { launchChromium } from "tidegate-test-support/launch-chromium";
import { test } from "vitest";
import {
  FEATURES,
  type Feature,
  type FeatureName,
  type ObservedResponse,
  ORIGIN,
  send,
} from "./features.ts";
import type { Upstream } from "./upstream.ts";

const PERMITS = 3;
/** For a feature that hangs. */
const TIMEOUT_MS = Number(process.env.TIDEGATE_TEST_TIMEOUT_MS ?? 30_000);

/** For a service; javascript/common.mjs has the same. Only `permits` is ever reached. */
export const POLICIES = `
policies:
  rate: { limits: [{ algorithm: token-bucket, capacity: 100000, refill: 1000/s }] }
  queue: { limits: [{ algorithm: leaky-bucket, rate: 100/s, queue: 1000 }] }
  permits: { limits: [{ algorithm: concurrency, limit: ${PERMITS}, ttl: 1h }] }
`;

export interface Host {
  readonly upstream: Upstream;
  /** Returns the address of the application without a middleware, once it has started. */
  plain(): string;
  /** The features that the host itself lacks. */
  readonly lacks?: readonly FeatureName[];
}

/** The application with a middleware. */
export interface Limited {
  /** Returns its address, once it has started. */
  url(): string;
  /** Whether it has the policy `permits`. */
  readonly holdsPermits: boolean;
  /** The features whose responses lack our headers, because they do not pass the middleware. */
  readonly notLimited?: readonly FeatureName[];
  /** Whether it wraps the whole application, so that its denial does not pass the CORS middleware. */
  readonly isOutsideCors?: true;
  /** Headers that may differ, by feature. Give the reason beside each. */
  readonly mayDiffer?: Partial<Record<FeatureName, readonly string[]>>;
}

const OUR_HEADER = /^(?:x-)?ratelimit/;

/** Adds a test for each feature, which sends its request to both applications. No permit may stay held after it. */
export function compare(host: Host, limited: Limited): void {
  const { upstream, plain, lacks = [] } = host;
  for (const [name, feature] of Object.entries(FEATURES) as [FeatureName, Feature][]) {
    if (lacks.includes(name)) continue;

    test(name, { timeout: TIMEOUT_MS }, async () => {
      const expected = await feature.run(plain(), upstream);
      const actual = await feature.run(limited.url(), upstream);

      const usualStatuses = [feature.status].flat();
      assert.ok(usualStatuses.includes(expected.status), `${expected.status} ${expected.body}`);

      const ignored = ["date", ...(limited.mayDiffer?.[name] ?? [])];
      assert.deepEqual(withoutHeaders(actual, ignored), withoutHeaders(expected, ignored));

      const hasOurs = actual.headers.some((line) => OUR_HEADER.test(line));
      assert.equal(
        hasOurs,
        !limited.notLimited?.includes(name),
        "whether the response has our headers",
      );
      if (limited.holdsPermits) await assertNothingHeld(limited.url());
    });
  }

  if (limited.holdsPermits) test("at the limit", () => reachLimit(limited, upstream));
}

/** Returns the response without our headers, and without the ignored ones. */
function withoutHeaders(response: ObservedResponse, ignored: readonly string[]): ObservedResponse {
  const isCompared = (line: string) =>
    !OUR_HEADER.test(line) && !ignored.includes(line.split(":")[0]!);
  return { ...response, headers: response.headers.filter(isCompared) };
}

/** Waits until all permits are free, but for the one that the probing request itself holds. */
function assertNothingHeld(url: string): Promise<void> {
  const free = new RegExp(`^ratelimit: "permits";r=${PERMITS - 1}\\b`, "m");
  return eventually(
    async () => assert.match((await send(`${url}/plain`)).headers.join("\n"), free),
    TIMEOUT_MS / 2,
  );
}

/** Streams take all permits. A page of another origin reads the denial, and the permits come back. */
async function reachLimit(limited: Limited, upstream: Upstream): Promise<void> {
  const url = limited.url();
  const ids = Array.from({ length: PERMITS }, () => randomUUID());
  const streams = await startStreams(url, ids);

  try {
    if (limited.isOutsideCors) {
      assert.equal((await send(`${url}/plain`)).status, 429);
    } else {
      const denial = await readInBrowser(`${url}/echo`);
      assert.deepEqual(denial, { status: 429, statusInBody: 429, hasRetryAfter: true });
    }
  } finally {
    ids.forEach(upstream.open);
  }

  await Promise.all(streams);
  await assertNothingHeld(url);
}

/** Starts a stream for each id, which holds a permit until the upstream opens its gate. Returns their responses. */
async function startStreams(
  url: string,
  ids: readonly string[],
): Promise<Promise<ObservedResponse>[]> {
  const streams: Promise<ObservedResponse>[] = [];
  for (const id of ids) {
    // The permit of the request before may still be on its way back.
    const begin = () =>
      new Promise<number | undefined>((resolve) => {
        streams.push(
          send(`${url}/stream/${id}`, { onChunk: ({ statusCode }) => resolve(statusCode) }),
        );
      });
    await eventually(async () => assert.equal(await begin(), 200), TIMEOUT_MS);
  }
  return streams;
}

/** Sends a request with a preflight. Returns its status, that in its body, and whether `Retry-After` is readable. */
async function readInBrowser(url: string): Promise<unknown> {
  const browser = await launchChromium();
  try {
    const page = await browser.newPage();
    await page.goto(`${ORIGIN}:${new URL(url).port}/plain`);
    return await page.evaluate(`(async () => {
      const headers = { "content-type": "application/json" };
      const response = await fetch("${url}", { method: "POST", headers, body: "{}" });
      const { status: statusInBody } = await response.json();
      return { status: response.status, statusInBody, hasRetryAfter: response.headers.has("retry-after") };
    })()`);
  } finally {
    await browser.close();
  }
}
