// The middleware contract: refundWhen gives back the charge of a request, once, and nothing else.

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
  readDecision,
  remaining,
  type SeenResponse,
  type Serve,
} from "./contract-setup.ts";

const failed = ({ status }: SeenResponse) => status >= 500;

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
          refundWhen: failed,
        },
      ],
      answer: (request) => Number(request.header("x-status") ?? "200"),
    });

    assert.equal((await get(server)).status, 200);

    const broken = await get(server, { "x-status": "503", "x-cost": "2" });
    assert.equal(broken.status, 503);
    assert.equal(broken.headers.get("ratelimit"), '"api";r=0;t=10', "charged, until it failed");
    await store.untilAsked("settle", 2);
    assert.equal(await remaining(limiter, "api"), 2);

    assert.equal((await get(server, { "x-status": "404" })).status, 404);
    // The others are settled too, so that their units are spent and no longer held.
    await store.untilAsked("settle", 3);
    assert.equal(await remaining(limiter, "api"), 1);
    assert.equal(store.count("settle"), 3);
  });

  it("refunds if the handler throws", async () => {
    const { limiter, store } = createSetup();
    const guard = { limiter, policy: "api", key: byUser, cost: 3, refundWhen: failed };
    const server = await serve({ guards: [guard], answer: fail });

    for (let times = 1; times <= 3; times += 1) {
      assert.equal((await get(server)).status, 500);
      await store.untilAsked("settle", times);
    }

    assert.equal(await remaining(limiter, "api"), 3);
  });

  it("refunds nothing for requests that were denied, passed after a denial, or cost nothing", async () => {
    const { limiter, store } = createSetup();
    const refundWhen = vi.fn(() => true);
    const guard = { limiter, policy: "login", key: byUser, refundWhen };
    await limiter.check({ policy: "login", key: "nobody" });

    for (const options of [
      { cost: 2 },
      { cost: 2, onDenied: "pass" as const },
      { cost: 0 },
      { skip: () => true },
    ]) {
      const server = await serve({ guards: [{ ...guard, ...options }] });
      await (await get(server)).text();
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
      assert.equal((await get(server)).status, 200);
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
    const release = store.hold("settle");

    assert.equal((await readDecision(await get(server))).remaining, 2);
    await store.untilAsked("settle", 1);
    assert.equal((await readDecision(await get(server))).remaining, 1);
    release();
  });

  it("calls refundWhen once if the client disconnects, with `sent` false", async () => {
    const { limiter, store } = createSetup();
    const gate = createGate();
    const seen: SeenResponse[] = [];
    const refundWhen = (response: SeenResponse) => {
      seen.push(response);
      return !response.sent;
    };
    const guard = { limiter, policy: "api", key: byUser, refundWhen };
    const server = await serve({ guards: [guard], answer: gate.answer });

    const abort = new AbortController();
    const leaving = get(server, {}, "/", abort.signal);
    await gate.untilBegun(1);
    abort.abort();
    await assert.rejects(leaving, { name: "AbortError" });
    await store.untilAsked("settle", 1);

    const staying = get(server);
    await gate.untilBegun(2);
    gate.open(0);
    gate.open(1);
    await (await staying).text();
    await server.close();

    assert.deepEqual(
      seen.map(({ sent }) => sent),
      [false, true],
    );
    assert.equal(await remaining(limiter, "api"), 2);
  });

  it("does not refund into a later window", async () => {
    const { limiter, store, clock } = createSetup();
    const gate = createGate();
    const guard = { limiter, policy: "login", key: byUser, refundWhen: failed };
    const server = await serve({ guards: [guard], answer: gate.answer });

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
    const guard = { limiter, policy: "paced", key: byUser, refundWhen: failed };
    const server = await serve({ guards: [guard], answer: () => 500 });

    await (await get(server)).text();
    await store.untilAsked("settle", 1);

    const decision = await limiter.peek({ policy: "paced", key: "nobody" });
    assert.partialDeepStrictEqual(decision, { limitName: "hour", remaining: 2, delayMs: 1_000 });
  });

  for (const [what, refundWhen, message] of [
    ["throws", fail, /refundWhen threw broken on purpose/],
    ["returns undefined", () => undefined, /true or false.*returned nothing/],
    [
      "is async",
      () => Promise.reject(new Error("late")),
      /true or false synchronously.*returned \{\}/,
    ],
  ] as const) {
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

    await (await get(await serve({ guards: [guard] }))).text();
    await store.untilAsked("settle", 1);

    assert.equal(await remaining(limiter, "exports"), 2);
    assert.equal(await remaining(limiter, "api"), 3);
  });
}
