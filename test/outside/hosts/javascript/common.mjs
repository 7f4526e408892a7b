// The settings and the helpers of the three applications.

import { concurrency, createLimiter, leakyBucket, tokenBucket } from "tidegate";
import { createClient } from "tidegate-client";

// The service's address, with the other settings as its query. In a Worker, the test replaces SERVICE_URL.
const url = new URL(typeof SERVICE_URL === "string" ? SERVICE_URL : process.argv[3]);
export const { upstream: UP, mount: MOUNT, ...settings } = Object.fromEntries(url.searchParams);
export const TEXT = "the tide is high\n".repeat(4_000);
export const CORS = { exposedHeaders: ["Retry-After"] };

/** Those of ../compare.ts. */
const policies = {
  rate: { limits: [tokenBucket({ capacity: 100_000, refill: "1000/s" })] },
  queue: { limits: [leakyBucket({ rate: "100/s", queue: 1_000 })] },
  permits: { limits: [concurrency({ limit: 3, ttl: "1h" })] },
};

export const OPTIONS = {
  limiter:
    settings.limiter === "client"
      ? createClient({ url: url.origin, timeout: "1m" })
      : createLimiter({ policies }),
  key: () => settings.key,
  ...(settings.kind === "refund"
    ? { policy: "rate", refundWhen: () => true }
    : { policy: settings.kind }),
};

/** Sends a GET to ../upstream.ts. "gate/ID" waits until the test opens it; "left/ID" reports that a caller has left. */
export const call = async (path) => (await fetch(`${UP}/${path}`)).text();

/** Yields the chunks of /stream, /broken and /endless. */
export async function* chunks(kind, id) {
  try {
    yield "first\n";
    while (kind === "endless") yield await new Promise((done) => setTimeout(done, 10, "line\n"));
    await call(`gate/${id}`);
    if (kind === "broken") throw new Error("broken");
    yield "last\n";
  } finally {
    if (kind === "endless") await call(`left/${id}`);
  }
}

/** Sends more requests than there are permits, and reads no response. */
export async function assertAllowed(statusOf) {
  for (let times = 0; times < 10; times += 1) {
    const status = await statusOf("/plain");
    if (status !== 200) throw new Error(`request ${times} got ${status}`);
  }
}
