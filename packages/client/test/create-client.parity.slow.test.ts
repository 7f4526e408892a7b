// The client has the interface of the library's limiter, so the same calls must give the same results and errors on
// both, over each transport. Both have the POLICIES of support.ts, and clocks that stand still: "api" allows a key 4
// units ("vip-*" 9, and "mallory" none), "ai" 100 tokens, and "jobs" one job at a time. API, AI and JOB are requests of
// the key "ada" for these policies.

import assert from "node:assert/strict";
import {
  createLimiter,
  type Limiter,
  manualClock,
  memoryStore,
  type TidegateError,
} from "tidegate";
import { unwrapStore } from "tidegate/internal/service";
import { test } from "vitest";
import {
  AI,
  API,
  access,
  connect,
  JOB,
  LONGEST,
  POLICIES,
  serve,
  socketPath,
  upTo,
} from "./support.ts";

const BLOCKED = { ...API, key: "mallory" };
const STRICT = { ...API, policy: "strict" };
const TWO_DAYS_IN_SECONDS = 172_800;

/** Makes some calls, and returns their results. */
type Scenario = (limiter: Limiter) => Promise<unknown[]>;

/** Blocks the key, and returns the results of the block and of the next check. */
const blockFor =
  (duration: string): Scenario =>
  async (limiter) => [await limiter.block(API, duration), await limiter.check(API)];

/** The scenarios run in this order on one limiter, so each sees the counts that the earlier ones left. */
const SCENARIOS: Record<string, Scenario> = {
  "a repeated id": async (limiter) => [
    await limiter.check(API, { id: "once" }),
    await limiter.check(API, { id: "once" }),
  ],
  "a cost above the limit": async (limiter) => [await limiter.check({ ...API, cost: 5 })],
  "a key that is not valid Unicode": async (limiter) => [
    await limiter.check({ ...API, key: "\ud800\n€" }),
  ],
  "the longest key, of which two do not fit one batch": async (limiter) => [
    await limiter.check(LONGEST),
    await Promise.all([limiter.peek(LONGEST), limiter.peek(LONGEST)]),
    limiter.describe("api", LONGEST.key),
    limiter.describe("api", "ada"),
  ],
  "independent checks": async (limiter) => [
    await limiter.checkEach([API, BLOCKED]),
    limiter.describe("api", BLOCKED.key),
    await limiter.checkEach([]),
  ],
  "lists that are charged together": async (limiter) => [
    await limiter.check([API, STRICT], { id: "both" }),
    await limiter.check([API, STRICT], { id: "both" }),
    await limiter.check([API, BLOCKED]),
  ],

  "a refund": async (limiter) => [await limiter.refund({ ...API, cost: 2 }, { id: "back" })],
  "a settled and a denied reservation": async (limiter) => [
    await limiter.settle(await limiter.reserve({ ...API, cost: 3 }, { ttl: "5000ms" }), 1),
    (await limiter.reserve({ ...API, cost: 4 }, { ttl: "5s", id: "denied" })).ttlMs,
  ],
  "an override": async (limiter) => [await limiter.peek({ ...API, key: "vip-1" })],
  "a reset": async (limiter) => [await limiter.reset(API)],
  "scheduled work": async (limiter) => [
    (await limiter.schedule(API)).remaining,
    (await limiter.schedule(JOB, async () => (await limiter.peek(JOB)).allowed)).allowed,
  ],
  "a reservation of a list": async (limiter) => [
    JSON.stringify(await limiter.reserve([AI, JOB], { id: "b" })),
    await limiter.extend({ requests: [AI, JOB], id: "b" }),
    await limiter.settle({ requests: [AI, JOB], id: "b" }, [{ tokens: 7 }, undefined]),
  ],
  "a plan": async (limiter) => [
    await limiter.check({ ...AI, plan: "pro" }),
    await limiter.peek({ ...AI, cost: 0 }),
    await limiter.check({ ...AI, key: "vip", plan: "pro" }),
    limiter.describe("ai", "vip", { plan: "pro" }),
    limiter.describe("ai", "ada", { plan: "pro" }),
  ],
  "limits in the request": async (limiter) => [
    await limiter.check({ ...API, key: "own", limits: upTo(2) }),
  ],

  "durations that are zero, have no unit, or are past": async (limiter) => [
    await limiter.block(API, "0ms"),
    await limiter.block(API, 3_600 as never).catch(String),
    await limiter.reserve(API, { ttl: 3_600 as never }).catch(String),
    await limiter.block(API, new Date(0).toUTCString()),
    await limiter.peek(API),
  ],
  "a block with a rounding error in its milliseconds": blockFor(`${1_000 * 2.007}ms`),
  "a block in seconds": blockFor("4s"),
  "a block by a Retry-After header that was sent twice": blockFor("5, 5"),
  "a block by a very long Retry-After header": blockFor(`${TWO_DAYS_IN_SECONDS}`),
  "a block in days": blockFor("30d"),
};

const MISTAKES: Record<string, (limiter: Limiter) => Promise<unknown>> = {
  "an unknown policy": (limiter) => limiter.check({ ...API, policy: "apo" }),
  "a cost that is no number": (limiter) => limiter.check({ ...API, cost: Number.NaN }),
  "no policy": (limiter) => limiter.check({ key: "ada" }),
  "an unknown plan": (limiter) => limiter.check({ ...AI, plan: "por" }),
  "an unknown unit": (limiter) => limiter.check({ ...AI, cost: { tokns: 1 } }),
  "an incomplete limit": (limiter) =>
    limiter.check({ ...API, limits: [{ algorithm: "fixed-window" }] as never }),
  "an option inside the request": (limiter) => limiter.check({ ...API, id: "inside" } as never),
  "an empty list": (limiter) => limiter.check([]),
  "an invalid duration": (limiter) => limiter.block(API, "soon"),
  "an empty key": (limiter) => limiter.checkEach([API, { ...API, key: "" }]),
  "a negative settlement": (limiter) => limiter.settle({ ...API, id: "a" }, -1),
  "an aborted signal": (limiter) => limiter.check(API, { signal: AbortSignal.abort() }),
  // This closes the limiter, so it must come last.
  "a call after close()": (limiter) => limiter.close().then(() => limiter.check(API)),
};

for (const transport of ["node:http", "fetch", "a Unix socket"]) {
  test(`every call over ${transport} has the result of the library`, async (t) => {
    const socket = socketPath();
    const { url } = await serve(
      t,
      { access, socket },
      { store: unwrapStore(memoryStore({ clock: manualClock() })) },
    );
    const client = connect(t, {
      url: transport === "a Unix socket" ? `unix:${socket}` : url,
      token: "root",
      ...(transport === "fetch" && { fetch }),
    });
    const library = createLimiter({ policies: POLICIES, clock: manualClock() });

    for (const [name, scenario] of Object.entries(SCENARIOS)) {
      assert.deepEqual(await scenario(client), await scenario(library), name);
    }
    for (const [name, mistake] of Object.entries(MISTAKES)) {
      const { code, message } = (await mistake(library).catch((error) => error)) as TidegateError;
      await assert.rejects(mistake(client), { code, message }, name);
    }
  });
}
