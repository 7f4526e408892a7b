// An SDK may give up on a call without aborting it. limitFetch must not send such a write long afterwards.

import assert from "node:assert/strict";
import { createLimiter, tokenBucket } from "tidegate";
import { limitFetch } from "tidegate/fetch";
import { test, vi } from "vitest";
import { createManualClock } from "../support/manual-clock.ts";
import { createManualTimer } from "../support/manual-timer.ts";

const API = "https://api.example.com";
const POST = { method: "POST" };

test.for([
  { call: "a write", init: POST, pause: "65s", status: 429 },
  { call: "a write", init: POST, pause: "20s", status: 200 },
  {
    call: "a write with a signal",
    init: { ...POST, signal: new AbortController().signal },
    pause: "65s",
    status: 200,
  },
  { call: "a write with maxWait", init: POST, maxWait: "2m", pause: "65s", status: 200 },
  { call: "a write in a Request", input: new Request(API, POST), pause: "65s", status: 429 },
  { call: "a read", init: {}, pause: "65s", status: 200 },
])(
  "$call ends with $status in a pause of $pause",
  async ({ input = API, init, maxWait, pause, status }, context) => {
    const clock = createManualClock();
    const timer = createManualTimer(clock);
    const limits = [tokenBucket({ capacity: 10, refill: "1/s" })];
    const limiter = createLimiter({ policies: { api: { limits } }, clock, internal: { timer } });
    context.onTestFinished(() => limiter.close());
    const send = vi.fn(async () => new Response("sent"));
    const limited = limitFetch({
      limiter,
      policy: "api",
      key: "us",
      fetch: send,
      ...(maxWait && { maxWait }),
    });
    await limiter.block({ policy: "api", key: "us" }, pause);

    const response = limited(input, init);
    await timer.advanceMs(70_000);

    assert.equal((await response).status, status);
    assert.equal(send.mock.calls.length, status === 200 ? 1 : 0);
  },
);
