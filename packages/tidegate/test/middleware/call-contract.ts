// The tests that every middleware without HTTP responses must pass. A *call* is a connection, a message or a gRPC call,
// and each adapter reports its result as an HTTP status. By default, the policy is "login", and the key is the header
// x-user or "nobody". The policies are:
//
//   api      a bucket of 3 units, of which one returns in 10 s
//   login    2 units in a fixed window of a minute
//   mail     one request a second, and a queue of 2
//   exports  2 permits, with a ttl of 30 s
//
// `store.untilAsked(kind, count)` waits until the store has had that many calls of a kind. A gate keeps each handler
// running until the test opens it.

import assert from "node:assert/strict";
import { tokenBucket } from "tidegate";
import { wrapStore } from "tidegate/internal";
import { describe, it, type TestContext, vi } from "vitest";
import { partsOf } from "../../src/ports/parts.ts";
import { DOWN, failingStore } from "./contract-faults.ts";
import {
  byUser,
  createGate,
  createSetup,
  fail,
  type GuardOptions,
  remaining,
} from "./contract-setup.ts";

/** The reply as a client receives it. An allowed call has status 200, and a custom answer 418. */
export interface Reply {
  readonly status: number;
  readonly retryAfterMs?: number | null;
  readonly detail?: string;
}

export interface CallOptions extends GuardOptions {
  readonly trustProxy?: number | string[];
  readonly onError?: (error: unknown) => void;
}

/** Makes a call on a new connection. */
type Call = (headers?: Record<string, string>) => { reply: Promise<Reply>; disconnect(): void };

/** Starts a server for one test. An allowed call lasts until `handle` resolves. */
export type ServeCalls = (
  t: TestContext,
  options: CallOptions,
  handle: () => Promise<unknown>,
) => Promise<Call>;

/** Starts a guarded server. `status()` makes a call and awaits its status, and `handled()` counts allowed calls. */
async function startServer(
  serve: ServeCalls,
  t: TestContext,
  options: Partial<CallOptions>,
  handle?: () => Promise<unknown>,
) {
  const setup = createSetup();
  const handler = vi.fn(async () => handle?.());
  const call = await serve(
    t,
    { limiter: setup.limiter, policy: "login", key: byUser, ...options },
    handler,
  );
  const status = async (headers = {}) => (await call(headers).reply).status;
  return { ...setup, call, status, handled: () => handler.mock.calls.length };
}

/** Runs the contract on the servers that `serve` starts. */
export function testCalls(name: string, serve: ServeCalls): void {
  describe(`middleware contract, ${name}`, () => {
    testLimits(serve);
    testProxies(serve);
    testReplies(serve);
    testWaiting(serve, { isForMessages: name.endsWith("messages") });
    testEndOfCall(serve, { isForConnections: name.endsWith("connections") });
  });
}

function testLimits(serve: ServeCalls): void {
  it("allows exactly the limit, and sends the reason and the time to retry", async (t) => {
    const { call, status, handled, clock } = await startServer(serve, t, {});

    const statuses = await Promise.all([status(), status(), status()]);
    assert.deepEqual(statuses.sort(), [200, 200, 429]);

    const { retryAfterMs, detail } = await call().reply;
    assert.equal(retryAfterMs, 60_000);
    assert.equal(handled(), 2);
    assert.match(detail!, /^Too many requests\. Try again in 60 seconds\.$/);

    assert.equal(await status({ "x-user": "ada" }), 200);

    clock.advanceMs(60_000);
    assert.equal(await status(), 200);
  });

  it("decides a list as one, by user and by the prefix that a trusted proxy saw", async (t) => {
    const { status, limiter } = await startServer(serve, t, {
      policy: ["api", "login"],
      key: { login: byUser },
      trustProxy: 1,
      ipv6Prefix: 48,
    });

    for (const expected of [200, 200, 429]) {
      assert.equal(await status({ "x-forwarded-for": "192.0.2.1, 2001:db8:1:2::3" }), expected);
    }
    assert.equal(await remaining(limiter, "api", "2001:db8:1::/48"), 1);
  });
}

/** With `key: {}`, no policy has a key function, so calls are counted by their address. */
function testProxies(serve: ServeCalls): void {
  it("trusts proxies by their IP ranges", async (t) => {
    const { status, limiter } = await startServer(serve, t, {
      key: {},
      trustProxy: ["127.0.0.1", "10.0.0.0/8"],
    });

    for (const hops of ["203.0.113.9, 192.0.2.1", "192.0.2.1, 10.0.0.1"])
      await status({ "x-forwarded-for": hops });
    assert.equal(await remaining(limiter, "login", "192.0.2.1"), 0);
  });

  it("counts the last public address of X-Forwarded-For by default", async (t) => {
    const { status, limiter } = await startServer(serve, t, { key: {} });

    for (const hops of ["203.0.113.9, 192.0.2.1", "192.0.2.1, 10.0.0.1"]) {
      await status({ "x-forwarded-for": hops });
    }
    assert.equal(await remaining(limiter, "login", "192.0.2.1"), 0);
  });

  it("ignores X-Forwarded-For if it trusts nobody, and warns", async (t) => {
    const codes: string[] = [];
    const { status, limiter } = await startServer(serve, t, {
      key: {},
      trustProxy: 0,
      onWarning: ({ code }) => codes.push(code),
    });

    await status({ "x-forwarded-for": "192.0.2.1" });
    assert.equal(await remaining(limiter, "login", "127.0.0.1"), 1);
    assert.deepEqual(codes, ["TIDEGATE_FORWARDED_FOR_IGNORED"]);
  });

  it("warns once if a trusted proxy is denied as a caller", async (t) => {
    const codes: string[] = [];
    const { status } = await startServer(serve, t, {
      key: {},
      cost: 3,
      trustProxy: 1,
      onWarning: ({ code }) => codes.push(code),
    });

    assert.equal(await status({ "x-forwarded-for": "192.0.2.1" }), 429);
    assert.deepEqual(codes, []);

    // Without the header, the address is that of the proxy itself.
    assert.equal(await status(), 429);
    assert.equal(await status(), 429);
    assert.deepEqual(codes, ["TIDEGATE_PROXY_DENIED"]);
  });
}

function testReplies(serve: ServeCalls): void {
  const strict = {
    limits: [tokenBucket({ capacity: 3, refill: "1/s" })],
    onStoreFailure: "deny" as const,
  };
  for (const [condition, options, expected] of [
    ["the cost exceeds the limit", {}, 429],
    ["the call is skipped", { skip: async () => true }, 200],
    ["no policy applies", { policy: (): string[] => [], key: fail }, 200],
    ["onDenied answers", { onDenied: "answer" }, 418],
    ["onDenied lets it proceed", { onDenied: "pass" }, 200],
    ["onDenied throws", { onDenied: "throw" }, 500],
    ["the key function throws", { key: fail }, 500],
    [
      "the store fails and the policy denies",
      {
        limiter: createSetup(wrapStore(failingStore(DOWN)), { strict }).limiter,
        policy: "strict",
      },
      503,
    ],
  ] as const) {
    it(`replies ${expected} if ${condition}`, async (t) => {
      const onError = vi.fn();

      // A cost of 3 exceeds "login", so the call is denied unless an option prevents that.
      const { call, handled } = await startServer(serve, t, { cost: () => 3, onError, ...options });

      const reply = await call().reply;

      assert.equal(reply.status, expected);
      assert.equal(handled(), expected === 200 ? 1 : 0);
      assert.equal(onError.mock.calls.length, expected === 500 ? 1 : 0);
      assert.doesNotMatch(
        JSON.stringify(reply),
        /on purpose/,
        "the message of an error stays private",
      );
    });
  }

  it("replies 500 and writes to the console if onError throws", async (t) => {
    const warn = vi.spyOn(console, "warn").mockImplementation(() => {});
    const { status } = await startServer(serve, t, { key: fail, onError: fail });

    assert.equal(await status(), 500);
    assert.equal(warn.mock.calls.length, 1);
  });
}

function testWaiting(serve: ServeCalls, { isForMessages }: { isForMessages: boolean }): void {
  it("waits in a queue, and leaves it if the client disconnects", async (t) => {
    const { call, status, timer, handled } = await startServer(serve, t, { policy: "mail" });

    await status();
    const leaving = call();
    await timer.untilWaiting(1);
    const staying = status();
    await timer.untilWaiting(2);

    leaving.disconnect();
    await timer.untilWaiting(1);

    await timer.advanceMs(2_000);
    assert.equal(await staying, 200);
    assert.equal(handled(), 2);
  });

  it("lets a check queue for half a second, unless it is for a message", async (t) => {
    const { status, store } = await startServer(serve, t, { policy: ["api", "login"], key: {} });

    const runCommand = vi.spyOn(store, "run");
    await status();

    // The first command that the store has got says how long it may queue there.
    const [part] = partsOf(runCommand.mock.calls[0]![0]);
    assert.equal(part!.maxQueueMs, isForMessages ? undefined : 500);
  });
}

/** Permits and refunds are settled when a call ends. */
function testEndOfCall(
  serve: ServeCalls,
  { isForConnections }: { isForConnections: boolean },
): void {
  it("holds a permit until the connection closes, or until the handler of a call ends", async (t) => {
    const gate = createGate();
    const { call, status, store, limiter } = await startServer(
      serve,
      t,
      { policy: "exports" },
      gate.answer,
    );

    const leaving = call();
    await gate.untilBegun(1);
    call();
    await gate.untilBegun(2);
    assert.equal(await status(), 429);

    leaving.disconnect();
    if (!isForConnections) {
      assert.equal(await status(), 429);
      gate.open(0);
    }
    await store.untilAsked("settle", 1);
    assert.equal(await remaining(limiter, "exports"), 1);

    gate.open(1);
    await store.untilAsked("settle", 2);
  });

  it("allows a call whose permit is on its way back", async (t) => {
    const gate = createGate();
    const { call, store, limiter } = await startServer(
      serve,
      t,
      { policy: "exports" },
      gate.answer,
    );
    const held = await limiter.reserve({ policy: "exports", key: "nobody", cost: 2 });

    call();

    // The first take was the reservation above.
    await store.untilAsked("take", 2);

    await limiter.settle(held);
    await gate.untilBegun(1);
    gate.open(0);
  });

  it("refunds when the call has ended", async (t) => {
    const gate = createGate();
    const { call, store, limiter } = await startServer(
      serve,
      t,
      { refundWhen: ({ sent }) => sent },
      gate.answer,
    );

    call();
    await gate.untilBegun(1);
    assert.equal(await remaining(limiter, "login"), 1);

    gate.open(0);
    await store.untilAsked("settle", 1);
    assert.equal(await remaining(limiter, "login"), 2);
  });
}

/** The part of a translation that these servers share: see translator() in adapter.ts. */
export const CALLBACKS = {
  response: (_request: unknown, { sent }: { sent: boolean }) => ({ sent, status: 200 }),
  pass: (_request: unknown, _decision: unknown, next: () => symbol) => next(),
};
