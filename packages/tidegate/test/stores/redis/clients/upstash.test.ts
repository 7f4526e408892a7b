// The timeout of a request to Upstash. test/outside/runtimes has the real client.
// Needs its own process: it replaces the timers, which a limiter of an earlier file may still use.

import assert from "node:assert/strict";
import { once } from "node:events";
import { test, vi } from "vitest";
import { STEPS } from "../../../../src/ports/timer.ts";
import { adaptUpstash } from "../../../../src/stores/redis/clients/upstash.ts";
import { CALL_TIMEOUT_MS } from "../../../../src/stores/redis/timeouts.ts";

test("an aborted request fails, although the client returns a result for it", async () => {
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] });
  const request = ({ signal }: { signal: AbortSignal }) =>
    once(signal, "abort").then(() => ({ result: null }));
  const upstash = { readYourWritesSyncToken: undefined, client: { request } };

  const reply = adaptUpstash(upstash).send("key", ["GET", "key"], 1_000);
  for (let step = 0; step < STEPS; step += 1) vi.advanceTimersByTime(CALL_TIMEOUT_MS / STEPS);

  await assert.rejects(reply, /no answer within/);
});
