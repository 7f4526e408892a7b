// If a provider answers with 429, limitModelFetch() pauses all calls under the key of the option `provider`, for the
// time that the answer states.
//
// `call(provider, body)` sends a request through that fetch. A call that must not reach the provider has `assert.fail`
// in its place.

import assert from "node:assert/strict";
import { it } from "vitest";
import { connect, serve } from "../../../packages/client/test/support.ts";
import {
  CHAT,
  policies,
  setUp,
  USER,
} from "../../../packages/tidegate/test/outgoing/ai/support.ts";

const HOUR_MS = 3_600_000;
/** What is surely left of an hour's pause on the real clock, however slow the machine is. */
const MOST_OF_AN_HOUR_MS = 3_000_000;

const access = {
  callers: {},
  anonymous: { permissions: ["check", "hold", "choose", "block"] },
} as const;

it("with maxWait, calls wait for the time that the provider's 429 states", async (t) => {
  const { call, timer } = setUp(t, { budgets: [], provider: USER, maxWait: "1m" });
  await call(
    () =>
      new Response("", { status: 429, headers: { "retry-after-ms": "3000", "retry-after": "9" } }),
  );

  // The header in milliseconds wins, so both calls wait for 3 s. One of them gives up just before.
  let isSent = false;
  const abort = new AbortController();
  const waiting = call(() => {
    isSent = true;
    return new Response(null);
  });
  const leaving = call(assert.fail, {}, CHAT, abort.signal);
  await timer.untilWaiting(1);

  await timer.advanceMs(2_999);
  abort.abort();
  await assert.rejects(leaving, { name: "AbortError" });
  assert.equal(isSent, false);

  await timer.advanceMs(1);
  assert.equal((await waiting).status, 200);
});

it("the provider's 429 pauses other processes too", async (t) => {
  const { url } = await serve(t, { policies, access });
  const start = () => setUp(t, { limiter: connect(t, { url }), budgets: [], provider: USER });

  await start().call(() => new Response("", { status: 429, headers: { "retry-after": "3600" } }));
  const { status, headers } = await start().call(assert.fail);

  assert.equal(status, 429);
  assert.equal(headers.get("x-should-retry"), "false");
  assert.ok(Number(headers.get("retry-after-ms")) > MOST_OF_AN_HOUR_MS);
});

it("the provider's 429 may state a date", async (t) => {
  const { call } = setUp(t, { budgets: [], provider: USER });
  const date = new Date(Date.now() + HOUR_MS).toUTCString();
  await call(() => new Response("", { status: 429, headers: { "retry-after": date } }));

  const { headers } = await call(assert.fail);

  assert.ok(Number(headers.get("retry-after-ms")) > MOST_OF_AN_HOUR_MS);
});
