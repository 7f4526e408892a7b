// The part of the middleware contract about changes while the server runs. A middleware keeps its policy at hand, so
// each test sends a request before the change. core/guard.changes.test.ts combines all changes at random.

import assert from "node:assert/strict";
import { concurrency, fixedWindow, leakyBucket } from "tidegate";
import { it } from "vitest";
import {
  byUser,
  createGate,
  createSetup,
  get,
  readFailure,
  type Serve,
  type ServerOptions,
  statusOf,
} from "./contract-setup.ts";

const perMinute = (limit: number) => [fixedWindow({ limit, window: "1m" })];

export function describeChanges(serve: Serve): void {
  /** Starts a server with 9 requests a minute under the policy "shop". */
  async function serveShop(options: Pick<ServerOptions, "answer"> = {}) {
    const setup = createSetup(undefined, { shop: { limits: perMinute(9) } });
    const guards = [{ limiter: setup.limiter, policy: "shop", key: byUser }];
    const server = await serve({ guards, ...options });

    /** Returns the status and the limits of a response. */
    async function send(user = "ada") {
      const { status, headers } = await get(server, { "x-user": user });
      return [status, headers.get("ratelimit-policy")];
    }
    return { ...setup, server, send };
  }

  it("follows a policy that is replaced, deleted and added again", async () => {
    const { limiter, server, send } = await serveShop();
    assert.deepEqual(await send(), [200, '"shop";q=9;w=60']);

    limiter.setPolicy("shop", { limits: perMinute(1) });
    assert.deepEqual(await send(), [429, '"shop";q=1;w=60']);

    limiter.deletePolicy("shop");
    assert.equal((await readFailure(await get(server))).code, "UNKNOWN_POLICY");

    limiter.setPolicy("shop", { limits: perMinute(5) });
    assert.deepEqual(await send(), [200, '"shop";q=5;w=60']);
  });

  it("follows a key's plan through an edit, and until it ends by the clock", async () => {
    const { limiter, clock, send } = await serveShop();
    const setPro = (limit: number) =>
      limiter.setPolicy("shop", { limits: perMinute(9), plans: { pro: perMinute(limit) } });
    setPro(20);
    await send();

    limiter.setOverride("shop", "ada", { plan: "pro", until: clock.now() / 1_000 + 1_000 });
    assert.deepEqual(await send(), [200, '"shop";q=20;w=60']);
    assert.deepEqual(await send("bob"), [200, '"shop";q=9;w=60']);

    setPro(30);
    assert.deepEqual(await send(), [200, '"shop";q=30;w=60']);

    clock.advanceMs(1_000);
    assert.deepEqual(await send(), [200, '"shop";q=9;w=60']);
  });

  it("denies a key for as long as a call or an override blocks it", async () => {
    const { limiter, send } = await serveShop();
    const status = async () => (await send())[0];
    assert.equal(await status(), 200);

    await limiter.block({ policy: "shop", key: "ada" }, "1h");
    assert.equal(await status(), 429);
    await limiter.unblock({ policy: "shop", key: "ada" });
    assert.equal(await status(), 200);

    limiter.setOverride("shop", { pattern: "a*" }, { blocked: true });
    assert.equal(await status(), 429);
    limiter.setOverride("shop", { pattern: "a*" }, undefined);
    assert.equal(await status(), 200);
  });

  it("lets requests wait once their policy has a queue", async () => {
    const { limiter, timer, server } = await serveShop();
    await get(server);

    limiter.setPolicy("shop", { limits: [leakyBucket({ rate: "1/s", queue: 1 })] });
    await get(server);
    const queued = statusOf(server);
    await Promise.race([timer.untilWaiting(1), queued]);
    assert.equal(server.handled(), 2);

    await timer.advanceMs(1_000);
    assert.equal(await queued, 200);
  });

  it("holds a permit once the policy has a concurrency limit", async () => {
    const gate = createGate();
    const answer: ServerOptions["answer"] = ({ path }) => (path === "/slow" ? gate.answer() : 200);
    const { limiter, server } = await serveShop({ answer });
    await get(server);

    limiter.setPolicy("shop", { limits: [concurrency({ limit: 1, ttl: "30s" })] });
    const holder = get(server, {}, "/slow");
    await gate.untilBegun(1);
    assert.equal(await statusOf(server), 429);

    gate.open(0);
    await holder;
  });

  it("fails once its limiter is closed", async () => {
    const { limiter, server } = await serveShop();
    await get(server);

    await limiter.close();

    assert.equal((await readFailure(await get(server))).code, "LIMITER_CLOSED");
  });
}
