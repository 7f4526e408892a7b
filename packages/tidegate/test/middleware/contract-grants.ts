// The part of the middleware contract about grants, which are extra units on top of a caller's quota.

import assert from "node:assert/strict";
import { calendarWindow, type Grant } from "tidegate";
import { it } from "vitest";
import { createSetup, get, type Serve } from "./contract-setup.ts";

export function describeGrants(serve: Serve): void {
  it("allows a caller more with the grants that a function returns, and says so in the headers", async () => {
    const { limiter } = createSetup(undefined, {
      saas: { limits: [calendarWindow({ limit: 1, per: "year" })] },
    });
    let saved: Grant[] | null = null;
    const server = await serve({
      guards: [{ limiter, policy: "saas", key: () => "ada", grants: async () => saved }],
    });
    await get(server);
    assert.equal((await get(server)).status, 429);

    saved = [limiter.prepareGrant({ policy: "saas", key: "ada" }, { id: "order-17", units: 1 })];

    const response = await get(server);
    assert.equal(response.status, 200);
    assert.match(response.headers.get("ratelimit-policy")!, /q=2/);
    assert.equal((await get(server)).status, 429);
  });
}
