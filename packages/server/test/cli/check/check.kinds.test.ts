// `tidegate check`: the call that each option makes, and the line that is printed for each kind of decision. The exit
// code is 0 if the request is allowed, 1 if it is denied, and 2 for an error. The command talks to real frontends with
// a fake limiter, which records its `calls` and returns the `answers` that a test sets.
//
// A decision is by default that of `decisionWith()`: allowed, with 99 of 100 left, and full again in 100 ms.

import assert from "node:assert/strict";
import { MAX_UNITS } from "tidegate/internal/options";
import { test } from "vitest";
import { type Asked, startFrontends } from "../../frontend-support.ts";
import { decisionWith } from "../../service-support.ts";
import { runHere } from "../support.ts";

const REQUEST = { policy: "api", key: "user:42" };
const POLICY_AND_KEY = ["api", "user:42"];
const DEFAULT_COUNTS = "99 of 100 remaining, full again in 100 ms (api)";

const CALLS: readonly {
  args: readonly string[];
  method: Asked;
  request: object;
  printed: string;
}[] = [
  {
    args: [...POLICY_AND_KEY, "--cost", "0"],
    method: "check",
    request: { ...REQUEST, cost: 0 },
    printed: `allowed, ${DEFAULT_COUNTS}`,
  },
  {
    args: ["", "user:42"],
    method: "check",
    request: { key: "user:42" },
    printed: `allowed, ${DEFAULT_COUNTS}`,
  },
  {
    args: ["api", "é&=?#%", "--peek", "--cost", "2"],
    method: "peek",
    request: { policy: "api", key: "é&=?#%", cost: 2 },
    printed: `would be allowed, ${DEFAULT_COUNTS}`,
  },
  {
    args: ["", "a", "--peek"],
    method: "peek",
    request: { key: "a" },
    printed: `would be allowed, ${DEFAULT_COUNTS}`,
  },
];

for (const { args, method, request, printed } of CALLS) {
  test(`check ${args.join(" ")} calls ${method}`, async (context) => {
    const { limiter, url } = await startFrontends(context);

    const outcome = await runHere(["check", ...args, "--url", url]);

    assert.deepEqual(outcome, { code: 0, stdout: `${printed}\n`, stderr: "" });
    assert.deepEqual(limiter.calls, [[method, request]]);
  });
}

const denied = { allowed: false, remaining: 0, retryAfterMs: 2_000 };
const blocked = { ...denied, limitName: "blocked", limit: 0, resetAfterMs: 0 };
const unlimited = {
  limitName: "unlimited",
  limit: MAX_UNITS,
  remaining: MAX_UNITS,
  resetAfterMs: 0,
};

interface Output {
  /** By default, the policy and the key. */
  readonly args?: readonly string[];
  /** The method of the limiter that returns the decision. By default, "check". */
  readonly method?: Asked;
  readonly decision: unknown;
  readonly code: number;
  readonly printed: string;
}

const OUTPUTS: readonly Output[] = [
  // Details of the limit.
  {
    decision: decisionWith({ delayMs: 250, limitName: "queue" }),
    code: 0,
    printed:
      "allowed after a wait of 250 ms, 99 of 100 remaining, full again in 100 ms (api, queue)",
  },
  {
    decision: decisionWith({ soft: true, nearLimit: true, remaining: 0, limitName: "plan" }),
    code: 0,
    printed:
      "allowed, above a soft limit, 0 of 100 remaining, near the limit, full again in 100 ms (api, plan)",
  },
  {
    decision: decisionWith({
      remaining: 20,
      crossed: [
        {
          policy: "api",
          key: "k",
          limitName: "month",
          threshold: 0.8,
          limit: 100,
          used: 80,
          periodStart: "2026-03-01T00:00:00.000Z",
          periodEnd: "2026-04-01T00:00:00.000Z",
        },
      ],
    }),
    code: 0,
    printed: "allowed, 20 of 100 remaining, reached 80 % of month, full again in 100 ms (api)",
  },
  {
    decision: decisionWith({ ...denied, onlyHeld: true, retryAfterMs: 1_000 }),
    code: 1,
    printed:
      "denied, the units it needs are reserved for now, retry in 1 s (api: 0 of 100 remaining)",
  },
  {
    decision: decisionWith({ shadow: true, nearLimit: true, remaining: 0 }),
    code: 0,
    printed:
      "allowed, only because the policy is in shadow mode, 0 of 100 remaining, full again in 100 ms (api)",
  },

  // The store is unavailable.
  {
    decision: decisionWith({ source: "fail-open", remaining: 100, resetAfterMs: 0 }),
    code: 0,
    printed: "allowed, not counted, because the store is unavailable (api)",
  },
  {
    decision: decisionWith({ ...denied, source: "fail-closed", retryAfterMs: 400 }),
    code: 1,
    printed: "denied, because the store is unavailable, retry in 400 ms (api)",
  },
  {
    decision: decisionWith({ source: "fallback", limit: 34, remaining: 33 }),
    code: 0,
    printed:
      "allowed, using this node's own count, because the store is unavailable, " +
      "33 of 34 remaining, full again in 100 ms (api)",
  },
  {
    decision: decisionWith({ ...denied, source: "fallback", limit: 34 }),
    code: 1,
    printed:
      "denied, using this node's own count, because the store is unavailable, " +
      "retry in 2 s (api: 0 of 34 remaining)",
  },

  // The node has decided from its credit, without asking the store.
  {
    decision: decisionWith({ source: "credit" }),
    code: 0,
    printed: "allowed, estimated by this node, 99 of 100 remaining, full again in 100 ms (api)",
  },
  {
    decision: decisionWith({ ...denied, source: "credit" }),
    code: 1,
    printed: "denied, estimated by this node, retry in 2 s (api: 0 of 100 remaining)",
  },

  // Unlimited and blocked keys. A `retryAfterMs` of null means that waiting will not help.
  { decision: decisionWith(unlimited), code: 0, printed: "allowed, no limit (api)" },
  {
    decision: decisionWith({ ...blocked, retryAfterMs: 90_000 }),
    code: 1,
    printed: "denied, the key is blocked for 1 m 30 s (api)",
  },
  {
    args: [...POLICY_AND_KEY, "--peek"],
    method: "peek",
    decision: decisionWith({ ...blocked, retryAfterMs: null }),
    code: 1,
    printed: "would be denied, the key is blocked (api)",
  },
  {
    args: [...POLICY_AND_KEY, "--cost", "200"],
    decision: decisionWith({ ...blocked, retryAfterMs: null, resetAfterMs: 90_000 }),
    code: 1,
    printed: "denied, the key is blocked for 1 m 30 s; after that, 200 is above its limits (api)",
  },
  {
    args: [...POLICY_AND_KEY, "--cost", "200"],
    decision: decisionWith({ ...denied, retryAfterMs: null }),
    code: 1,
    printed: "denied, and retrying will not help: 200 is above the limit of 100 (api)",
  },
];

for (const { args = POLICY_AND_KEY, method = "check", decision, code, printed } of OUTPUTS) {
  test(`check prints: ${printed}`, async (context) => {
    const { limiter, url } = await startFrontends(context);
    limiter.answers.set(method, decision);

    const outcome = await runHere(["check", ...args, "--url", url]);

    assert.deepEqual(outcome, { code, stdout: `${printed}\n`, stderr: "" });
  });
}

test("--peek prints each limit, if there are several", async (context) => {
  const { limiter, url } = await startFrontends(context);
  const limits = [
    { name: "minute", limit: 100, remaining: 99, resetAfterMs: 100 },
    { name: "plan", limit: 50_000, remaining: 50_000, resetAfterMs: 0 },
  ];
  limiter.answers.set("peek", { ...decisionWith({ limitName: "minute" }), limits });

  const { stdout } = await runHere(["check", ...POLICY_AND_KEY, "--peek", "--url", url]);

  assert.deepEqual(stdout.split("\n"), [
    "would be allowed, 99 of 100 remaining, full again in 100 ms (api, minute)",
    "  minute: 99 of 100 remaining, full again in 100 ms",
    "  plan: 50,000 of 50,000 remaining",
    "",
  ]);
});

test("--json prints the answer of the service, with the same exit code", async (context) => {
  const { limiter, url } = await startFrontends(context);
  const denial = decisionWith({ allowed: false, retryAfterMs: 5 });
  for (const { decision, code } of [
    { decision: decisionWith(), code: 0 },
    { decision: denial, code: 1 },
  ] as const) {
    limiter.answers.set("peek", { ...decision, limits: [] });

    const outcome = await runHere(["check", ...POLICY_AND_KEY, "--peek", "--json", "--url", url]);

    assert.equal(outcome.code, code);
    assert.deepEqual(JSON.parse(outcome.stdout), { ...decision, limits: [] });
  }
});

// The exit code is never 1, which means a denial, and no request is sent.
const MISTAKES: readonly { args: string[]; expected: string }[] = [
  {
    args: [...POLICY_AND_KEY, "--cost", "-1"],
    expected: "It must be a whole number from 0 to 999999999999999.",
  },
  { args: ["api", "--peek"], expected: "missing required argument 'key'" },
  { args: ["--peek"], expected: "missing required argument 'policy'" },
];

for (const { args, expected } of MISTAKES) {
  test(`check ${args.join(" ")} is a usage error`, async (context) => {
    const { limiter, url } = await startFrontends(context);

    const { code, stdout, stderr } = await runHere(["check", ...args, "--url", url]);

    assert.deepEqual({ code, stdout }, { code: 2, stdout: "" });
    assert.ok(stderr.includes(expected), stderr);
    assert.deepEqual(limiter.calls, []);
  });
}
