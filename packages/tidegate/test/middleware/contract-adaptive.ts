// The middleware contract: policies with an adaptive limit. It starts at 8, and its target is a minute.

import assert from "node:assert/strict";
import { it } from "node:test";
import type { Limiter, Priority } from "tidegate";
import {
  byUser,
  createGate,
  createSetup,
  get,
  type SeenRequest,
  type Serve,
} from "./contract-setup.ts";

async function limitOf(limiter: Limiter, priority?: Priority): Promise<number> {
  return (await limiter.peek({ policy: "load", key: "nobody", priority })).limit;
}

export function describeAdaptive(serve: Serve): void {
  for (const [status, expected] of [
    [200, 9],
    [404, 8],
    [500, 8],
    [429, 6],
    [503, 6],
    [504, 6],
  ] as const) {
    it(`moves an adaptive limit to ${expected} after a ${status}`, async () => {
      const { limiter, store } = createSetup();
      const server = await serve({
        guards: [{ limiter, policy: "load", key: byUser }],
        answer: () => status,
      });
      await (await get(server)).text();
      await store.untilAsked("settle", 1);
      assert.equal(await limitOf(limiter), expected);
    });
  }

  it("passes the priority, and counts a client that left as neither success nor overload", async () => {
    const { limiter, store } = createSetup();
    const gate = createGate();
    const priority = (request: SeenRequest) => (request.path === "/pay" ? "high" : null);
    const server = await serve({
      guards: [{ limiter, policy: "load", key: byUser, priority }],
      answer: gate.answer,
    });
    const abort = new AbortController();
    const leaving = get(server, {}, "/", abort.signal);
    await gate.untilBegun(1);
    abort.abort();
    await assert.rejects(leaving);
    await store.untilAsked("settle", 1);
    const paying = get(server, {}, "/pay");
    await gate.untilBegun(2);
    gate.open(0);
    gate.open(1);
    await (await paying).text();
    await store.untilAsked("settle", 2);
    assert.deepEqual([await limitOf(limiter), await limitOf(limiter, "high")], [8, 9]);
  });

  it("does not take the 429 of a later middleware for overload", async () => {
    const { limiter, store } = createSetup();
    const guards = [
      { limiter, policy: "load", key: byUser },
      { limiter, policy: "api", cost: 9 },
    ];
    const response = await get(await serve({ guards }));
    await response.text();
    await store.untilAsked("settle", 1);
    assert.deepEqual([response.status, await limitOf(limiter)], [429, 8]);
  });

  it("warns if an adaptive limit has the default key", async () => {
    const codes: string[] = [];
    const onWarning = ({ code }: { code: string }) => void codes.push(code);
    await get(
      await serve({ guards: [{ limiter: createSetup().limiter, policy: "load", onWarning }] }),
    );
    assert.deepEqual(codes, ["TIDEGATE_ADAPTIVE_KEY"]);
  });
}
