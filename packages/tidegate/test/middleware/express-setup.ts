// Shared by the tests of the Express middleware: a limiter on a manual clock, and servers that close after the tests.

import type express from "express";
import {
  concurrency,
  createLimiter,
  fixedWindow,
  type Limiter,
  memoryStore,
  tokenBucket,
} from "tidegate";
import { onTestFinished } from "vitest";
import { createManualClock } from "../support/manual-clock.ts";
import { listen } from "./adapter.ts";

/** Creates a limiter on a clock that stands still. */
export function createTestLimiter(): Limiter {
  return createLimiter({
    store: memoryStore({ clock: createManualClock() }),
    policies: {
      api: { limits: [tokenBucket({ capacity: 3, refill: "1/10s" })] },
      login: { limits: [fixedWindow({ limit: 2, window: "1m" })] },
      exports: { limits: [concurrency({ limit: 2, ttl: "30s" })] },
    },
  });
}

/** Serves an application until the test is over, and returns its address. */
export async function serve(application: express.Express): Promise<string> {
  const { url, close } = await listen(application);
  onTestFinished(close);
  return url;
}
