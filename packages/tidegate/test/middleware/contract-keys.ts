// The part of the middleware contract about special keys, which runs against every framework. An override gives a key
// other limits, none, or a block, and the headers must describe what applies to that key. Soft limits and shadow
// policies let a request pass, and only flag its decision.
//
// The clock stands at 2026-01-01 00:00 UTC, and the handler answers with the decision. In the headers, q is the quota,
// w its window, r the remaining units, and t the seconds until there are more.

import assert from "node:assert/strict";
import {
  concurrency,
  type Decision,
  fixedWindow,
  leakyBucket,
  type PolicyOptions,
  tokenBucket,
} from "tidegate";
import { it } from "vitest";
import { byUser, createSetup, get, type Serve } from "./contract-setup.ts";

function fieldsOf({ headers }: Response) {
  return {
    policy: headers.get("ratelimit-policy"),
    rateLimit: headers.get("ratelimit"),
    retryAfter: headers.get("retry-after"),
  };
}

const NO_FIELDS = { policy: null, rateLimit: null, retryAfter: null };

/** The limit of the keys "vip:*", and its RateLimit-Policy. */
const VIP_WINDOW = {
  limit: fixedWindow({ limit: 9, window: "1h", name: "vip" }),
  header: '"vip";q=9;w=3600',
};
const VIP_PERMITS = {
  limit: concurrency({ limit: 9, ttl: "1s", name: "vip" }),
  header: '"vip";q=9;qu="concurrent-requests"',
};

/** Each kind of limit takes its own path through the middleware. `header` is its RateLimit-Policy. */
const KINDS = [
  {
    kind: "a bucket",
    limit: tokenBucket({ capacity: 1, refill: "1/s" }),
    header: '"shop";q=1;w=1',
    vip: VIP_WINDOW,
  },
  {
    kind: "a queue",
    limit: leakyBucket({ rate: "1/s", queue: 0 }),
    header: '"shop";q=1;w=1',
    vip: VIP_WINDOW,
  },
  {
    kind: "a concurrency limit",
    limit: concurrency({ limit: 1, ttl: "1s" }),
    header: '"shop";q=1;qu="concurrent-requests"',
    vip: VIP_PERMITS,
  },
];

export function describeKeys(serve: Serve): void {
  /** Serves this policy under the name "shop". `ask` sends a request of a user. */
  async function servePolicy(policy: PolicyOptions) {
    const setup = createSetup(undefined, { shop: policy });
    const guard = { limiter: setup.limiter, policy: "shop", key: byUser };
    const server = await serve({ guards: [guard] });
    const ask = async (user: string) => {
      const response = await get(server, { "x-user": user });
      return { status: response.status, fields: fieldsOf(response), body: await response.json() };
    };
    return { ...setup, server, ask };
  }

  for (const { kind, limit, header, vip } of KINDS) {
    it(`sends the limits of the key if the policy has ${kind}`, async () => {
      const { ask, server } = await servePolicy({
        limits: [limit],
        overrides: [
          { key: "vip:*", limits: [vip.limit], only: true },
          { key: "root", unlimited: true },
          { key: "mallory", blocked: true },
        ],
      });

      assert.equal((await ask("ada")).fields.policy, header);

      const overridden = await ask("vip:1");
      assert.equal(overridden.status, 200);
      assert.equal(overridden.fields.policy, vip.header);
      assert.match(String(overridden.fields.rateLimit), /^"vip";r=8/);

      for (let times = 0; times < 3; times += 1) {
        const unlimited = await ask("root");
        assert.equal(unlimited.status, 200);
        assert.deepEqual(unlimited.fields, NO_FIELDS);
        assert.equal((unlimited.body as Decision).limitName, "unlimited");
      }

      const handledBefore = server.handled();
      const blocked = await ask("mallory");
      assert.equal(blocked.status, 429);
      assert.deepEqual(blocked.fields, {
        policy: '"blocked";q=0',
        rateLimit: '"blocked";r=0',
        retryAfter: null,
      });
      const problem = blocked.body as Record<string, unknown>;
      assert.equal(problem.detail, "Your requests are blocked. Retrying will not help.");
      assert.deepEqual(problem["violated-policies"], ["blocked"]);
      assert.equal(server.handled(), handledBefore);
    });
  }

  it("sends the end of a block, and allows after it", async () => {
    const { ask, clock } = await servePolicy({
      limits: [fixedWindow({ limit: 9, window: "1h" })],
      overrides: [{ key: "eve", blocked: true, until: "2026-01-01T00:01:29.500Z" }],
    });

    // The 89.5 s of the block are rounded up.
    const blocked = await ask("eve");
    assert.deepEqual(blocked.fields, {
      policy: '"blocked";q=0',
      rateLimit: '"blocked";r=0;t=90',
      retryAfter: "90",
    });
    assert.equal(
      (blocked.body as { detail: string }).detail,
      "Your requests are blocked. Try again in 90 seconds.",
    );

    clock.advanceMs(90_000);
    const afterBlock = await ask("eve");
    assert.equal(afterBlock.status, 200);
    assert.equal(afterBlock.fields.policy, '"shop";q=9;w=3600');
  });

  it("passes requests beyond or near a soft limit, and shows the decision to the handler", async () => {
    const { ask } = await servePolicy({
      limits: [fixedWindow({ limit: 2, window: "1h", soft: true })],
    });

    const answers: unknown[] = [];
    for (let times = 0; times < 3; times += 1) {
      const { status, fields, body } = await ask("ada");
      const { soft, nearLimit } = body as Decision;
      answers.push({ status, soft, nearLimit, fields });
    }

    const fieldsWith = (remaining: number) => ({
      policy: '"shop";q=2;w=3600;tidegate-soft',
      rateLimit: `"shop";r=${remaining};t=3600`,
      retryAfter: null,
    });
    assert.deepEqual(answers, [
      { status: 200, soft: false, nearLimit: false, fields: fieldsWith(1) },
      { status: 200, soft: false, nearLimit: true, fields: fieldsWith(0) },
      { status: 200, soft: true, nearLimit: true, fields: fieldsWith(0) },
    ]);
  });

  for (const { kind, limit } of KINDS) {
    it(`a shadow policy with ${kind} denies nothing, sends no headers, and sets the decision`, async () => {
      const setup = createSetup(undefined, { shop: { limits: [limit], shadow: true } });

      // The cost exceeds the limit. If that were treated as a denial, onDenied would cause a 500.
      const guard = { limiter: setup.limiter, policy: "shop", key: byUser, cost: 2 };
      const server = await serve({ guards: [{ ...guard, onDenied: "throw" }] });

      for (let times = 0; times < 3; times += 1) {
        const response = await get(server);
        assert.equal(response.status, 200);
        assert.deepEqual(fieldsOf(response), NO_FIELDS);
        assert.partialDeepStrictEqual(await response.json(), {
          allowed: true,
          shadow: true,
          delayMs: 0,
        });
      }
    });
  }

  it("keeps the headers of other policies if one sends none", async () => {
    const { limiter } = createSetup(undefined, {
      trial: { limits: [fixedWindow({ limit: 1, window: "1h" })], shadow: true },
    });
    const server = await serve({
      guards: [
        { limiter, policy: "login", key: byUser },
        { limiter, policy: "trial", key: byUser },
      ],
    });

    const response = await get(server);

    assert.equal(response.headers.get("ratelimit-policy"), '"login";q=2;w=60');
    assert.equal(response.headers.get("ratelimit"), '"login";r=1;t=60');
  });
}
