// The part of the middleware contract about `refundWhen`, which runs against every framework. With that option, the
// middleware reserves the cost of a request, and settles it after the response: it gives the units back if the function
// returns true, and spends them otherwise. `store.untilAsked(kind, count)` waits until the store has had that many
// calls of a kind. The policies are:
//
//   api      a bucket of 3 units, of which one returns in 10 s
//   login    2 units in a fixed window of a minute
//   exports  2 permits, with a ttl of 30 s
//

import assert from "node:assert/strict";
import { fixedWindow, leakyBucket } from "tidegate";
import { it, vi } from "vitest";
import {
  byUser,
  createGate,
  createSetup,
  createWarningLog,
  fail,
  get,
  getAndLeave,
  getWhole,
  readDecision,
  remaining,
  type SeenResponse,
  type Serve,
  statusOf,
} from "./contract-setup.ts";

const hasFailed = ({ status }: SeenResponse) => status >= 500;

/** Wrong functions for `refundWhen`, and the warning that each gets. */
const BROKEN_CALLBACKS = [
  ["throws", fail, /refundWhen threw broken on purpose/],
  ["returns undefined", () => undefined, /true or false.*returned nothing/],
  [
    "is async",
    () => Promise.reject(new Error("late")),
    /true or false synchronously.*returned an instance of Promise/,
  ],
] as const;

export function describeRefunds(serve: Serve): void {
  it("refunds exactly the cost of a failed request, and no other", async () => {
    const { limiter, store } = createSetup();
    const server = await serve({
      guards: [
        {
          limiter,
          policy: "api",
          key: byUser,
          cost: (request) => Number(request.header("x-cost") ?? "1"),
          refundWhen: hasFailed,
        },
      ],
      answer: (request) => Number(request.header("x-status") ?? "200"),
    });

    assert.equal(await statusOf(server), 200);

    const broken = await get(server, { "x-status": "503", "x-cost": "2" });
    assert.equal(broken.status, 503);
    assert.equal(broken.headers.get("ratelimit"), '"api";r=0;t=10', "charged, until it failed");
    await store.untilAsked("settle", 2);
    assert.equal(await remaining(limiter, "api"), 2, "only the first request is charged");

    assert.equal(await statusOf(server, { "x-status": "404" }), 404);
    // The others are settled too, so that their units are spent and no longer held.
    await store.untilAsked("settle", 3);
    assert.equal(await remaining(limiter, "api"), 1);
    assert.equal(store.count("settle"), 3);
  });

  it("refunds if the handler throws", async () => {
    const { limiter, store } = createSetup();
    const guard = { limiter, policy: "api", key: byUser, cost: 3, refundWhen: hasFailed };
    const server = await serve({ guards: [guard], answer: fail });

    for (let times = 1; times <= 3; times += 1) {
      assert.equal(await statusOf(server), 500);
      await store.untilAsked("settle", times);
    }

    assert.equal(await remaining(limiter, "api"), 3);
  });

  it("refunds nothing for requests that were denied, passed after a denial, or cost nothing", async () => {
    const { limiter, store } = createSetup();
    const refundWhen = vi.fn(() => true);
    const guard = { limiter, policy: "login", key: byUser, refundWhen };

    // This leaves one unit, so a cost of 2 is denied.
    await limiter.check({ policy: "login", key: "nobody" });

    for (const options of [
      { cost: 2 },
      { cost: 2, onDenied: "pass" as const },
      { cost: 0 },
      { skip: () => true },
    ]) {
      const server = await serve({ guards: [{ ...guard, ...options }] });
      await getWhole(server);
      await server.close();
    }

    assert.equal(refundWhen.mock.calls.length, 0);
    assert.equal(store.count("settle"), 0);
    assert.equal(store.count("give"), 0);
    assert.equal(await remaining(limiter, "login"), 1);
  });

  it("refunds nothing for a shadow denial or an unlimited key", async () => {
    const window = [fixedWindow({ limit: 3, window: "1h" })];
    const { limiter, store } = createSetup(undefined, {
      trial: { limits: window, shadow: true },
      free: { limits: window, overrides: [{ key: "*", unlimited: true }] },
    });
    await limiter.check({ policy: "trial", key: "nobody", cost: 2 });
    const refundWhen = vi.fn(() => true);

    for (const policy of ["trial", "free"]) {
      const guard = { limiter, policy, key: byUser, cost: 2, refundWhen };
      const server = await serve({ guards: [guard] });
      assert.equal(await statusOf(server), 200);
      await server.close();
    }

    assert.equal(refundWhen.mock.calls.length, 0);
    assert.equal(store.count("settle"), 0);
    assert.equal(await remaining(limiter, "trial"), 1);
  });

  it("does not delay the response", async () => {
    const { limiter, store } = createSetup();
    const guard = { limiter, policy: "api", key: byUser, refundWhen: () => true };
    const server = await serve({ guards: [guard] });

    // The refunds are held back, and the responses arrive all the same.
    const release = store.hold("settle");

    assert.equal((await readDecision(await get(server))).remaining, 2);
    await store.untilAsked("settle", 1);
    assert.equal((await readDecision(await get(server))).remaining, 1);
    release();
  });

  it("calls refundWhen once if the client disconnects, with `sent` false", async () => {
    const { limiter, store } = createSetup();
    const gate = createGate();
    const responses: SeenResponse[] = [];
    const refundWhen = (response: SeenResponse) => {
      responses.push(response);
      return !response.sent;
    };
    const guard = { limiter, policy: "api", key: byUser, refundWhen };
    const server = await serve({ guards: [guard], answer: gate.answer });

    const leaving = getAndLeave(server);
    await gate.untilBegun(1);
    await leaving.disconnect();
    await store.untilAsked("settle", 1);

    const staying = get(server);
    await gate.untilBegun(2);
    gate.open(0);
    gate.open(1);
    await (await staying).text();
    await server.close();

    assert.deepEqual(
      responses.map(({ sent }) => sent),
      [false, true],
    );
    assert.equal(await remaining(limiter, "api"), 2);
  });

  it("does not refund into a later window", async () => {
    const { limiter, store, clock } = createSetup();
    const gate = createGate();
    const guard = { limiter, policy: "login", key: byUser, refundWhen: hasFailed };
    const server = await serve({ guards: [guard], answer: gate.answer });

    // The request is charged in the last second of a window, and fails when the next one is used up.
    clock.advanceMs(59_000);
    const slow = get(server);
    await gate.untilBegun(1);
    clock.advanceMs(2_000);
    await limiter.check({ policy: "login", key: "nobody", cost: 2 });

    gate.open(0, 500);
    assert.equal((await slow).status, 500);
    await store.untilAsked("settle", 1);
    assert.equal(await remaining(limiter, "login"), 0);
  });

  it("refunds the other limits of a policy with a queue, but not the slot in the queue", async () => {
    const { limiter, store } = createSetup(undefined, {
      paced: {
        limits: [
          leakyBucket({ rate: "1/s", queue: 9, name: "queue" }),
          fixedWindow({ limit: 2, window: "1h", name: "hour" }),
        ],
      },
    });
    const guard = { limiter, policy: "paced", key: byUser, refundWhen: hasFailed };
    const server = await serve({ guards: [guard], answer: () => 500 });

    await getWhole(server);
    await store.untilAsked("settle", 1);

    // The hour has both units again, but the next request would still wait for its turn.
    const decision = await limiter.peek({ policy: "paced", key: "nobody" });
    assert.partialDeepStrictEqual(decision, { limitName: "hour", remaining: 2, delayMs: 1_000 });
  });

  for (const [what, refundWhen, message] of BROKEN_CALLBACKS) {
    it(`reports once if refundWhen ${what}, and refunds nothing`, async () => {
      const { limiter, store } = createSetup();
      const { codes, messages, onWarning } = createWarningLog();
      const guard = { limiter, policy: "api", key: byUser, onWarning };
      const server = await serve({ guards: [{ ...guard, refundWhen: refundWhen as never }] });

      for (const left of [2, 1]) {
        const response = await get(server);
        assert.equal(response.status, 200);
        assert.equal((await readDecision(response)).remaining, left);
      }
      await server.close();

      assert.deepEqual(codes, ["TIDEGATE_REFUND_WHEN"]);
      assert.match(messages[0]!, message);
      await store.untilAsked("settle", 2);
      assert.equal(await remaining(limiter, "api"), 1);
    });
  }

  it("refunds a request that also holds a permit, and releases that", async () => {
    const { limiter, store } = createSetup();
    const guard = {
      limiter,
      policy: ["exports", "api"],
      key: { exports: byUser, api: byUser },
      refundWhen: { api: () => true },
    };

    await getWhole(await serve({ guards: [guard] }));
    await store.untilAsked("settle", 1);

    assert.equal(await remaining(limiter, "exports"), 2);
    assert.equal(await remaining(limiter, "api"), 3);
  });
}
