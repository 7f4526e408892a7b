// `tidegate check`: the request for each of its options, the output for each response, and the exit codes.

import assert from "node:assert/strict";
import { MAX_UNITS } from "tidegate/internal/options";
import { test } from "vitest";
import { type Asked, startFrontends } from "../../frontend-support.ts";
import { decisionWith } from "../../service-support.ts";
import { runHere } from "../support.ts";

const A = { policy: "api", key: "user:42" };
const NAMED = ["api", "user:42"];
const LEFT = "99 of 100 remaining, full again in 100 ms (api)";

const QUESTIONS: readonly (readonly [
  args: readonly string[],
  asked: readonly [Asked, ...unknown[]],
  said: string,
])[] = [
  [[...NAMED, "--cost", "0"], ["check", { ...A, cost: 0 }], `allowed, ${LEFT}`],
  [["", "user:42"], ["check", { key: "user:42" }], `allowed, ${LEFT}`],
  [
    ["api", "é&=?#%", "--peek", "--cost", "2"],
    ["peek", { policy: "api", key: "é&=?#%", cost: 2 }],
    `would be allowed, ${LEFT}`,
  ],
  [["", "a", "--peek"], ["peek", { key: "a" }], `would be allowed, ${LEFT}`],
];

for (const [args, asked, said] of QUESTIONS) {
  test(`check ${args.join(" ")} calls ${asked[0]}`, async (context) => {
    const { limiter, url } = await startFrontends(context);
    const outcome = await runHere(["check", ...args, "--url", url]);
    assert.deepEqual(outcome, { code: 0, stdout: `${said}\n`, stderr: "" });
    assert.deepEqual(limiter.calls, [asked]);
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

const ANSWERS: readonly (readonly [
  args: readonly string[],
  method: Asked,
  answer: unknown,
  code: number,
  said: string,
])[] = [
  [
    NAMED,
    "check",
    decisionWith({ delayMs: 250, limitName: "queue" }),
    0,
    "allowed after a wait of 250 ms, 99 of 100 remaining, full again in 100 ms (api, queue)",
  ],
  [
    NAMED,
    "check",
    decisionWith({ soft: true, nearLimit: true, remaining: 0, limitName: "plan" }),
    0,
    "allowed, above a soft limit, 0 of 100 remaining, near the limit, full again in 100 ms (api, plan)",
  ],
  [
    NAMED,
    "check",
    decisionWith({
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
    0,
    "allowed, 20 of 100 remaining, reached 80 % of month, full again in 100 ms (api)",
  ],
  [
    NAMED,
    "check",
    decisionWith({ ...denied, onlyHeld: true, retryAfterMs: 1_000 }),
    1,
    "denied, the units it needs are reserved for now, retry in 1 s (api: 0 of 100 remaining)",
  ],
  [
    NAMED,
    "check",
    decisionWith({ shadow: true, nearLimit: true, remaining: 0 }),
    0,
    "allowed, only because the policy is in shadow mode, 0 of 100 remaining, full again in 100 ms (api)",
  ],
  [
    NAMED,
    "check",
    decisionWith({ source: "fail-open", remaining: 100, resetAfterMs: 0 }),
    0,
    "allowed, not counted, because the store is unavailable (api)",
  ],
  [
    NAMED,
    "check",
    decisionWith({ ...denied, source: "fail-closed", retryAfterMs: 400 }),
    1,
    "denied, because the store is unavailable, retry in 400 ms (api)",
  ],
  [
    NAMED,
    "check",
    decisionWith({ source: "fallback", limit: 34, remaining: 33 }),
    0,
    "allowed, using this node's own count, because the store is unavailable, " +
      "33 of 34 remaining, full again in 100 ms (api)",
  ],
  [
    NAMED,
    "check",
    decisionWith({ ...denied, source: "fallback", limit: 34 }),
    1,
    "denied, using this node's own count, because the store is unavailable, " +
      "retry in 2 s (api: 0 of 34 remaining)",
  ],
  [
    NAMED,
    "check",
    decisionWith({ source: "credit" }),
    0,
    "allowed, estimated by this node, 99 of 100 remaining, full again in 100 ms (api)",
  ],
  [
    NAMED,
    "check",
    decisionWith({ ...denied, source: "credit" }),
    1,
    "denied, estimated by this node, retry in 2 s (api: 0 of 100 remaining)",
  ],
  [NAMED, "check", decisionWith(unlimited), 0, "allowed, no limit (api)"],
  [
    NAMED,
    "check",
    decisionWith({ ...blocked, retryAfterMs: 90_000 }),
    1,
    "denied, the key is blocked for 1 m 30 s (api)",
  ],
  [
    [...NAMED, "--peek"],
    "peek",
    decisionWith({ ...blocked, retryAfterMs: null }),
    1,
    "would be denied, the key is blocked (api)",
  ],
  [
    [...NAMED, "--cost", "200"],
    "check",
    decisionWith({ ...blocked, retryAfterMs: null, resetAfterMs: 90_000 }),
    1,
    "denied, the key is blocked for 1 m 30 s; after that, 200 is above its limits (api)",
  ],
  [
    [...NAMED, "--cost", "200"],
    "check",
    decisionWith({ ...denied, retryAfterMs: null }),
    1,
    "denied, and retrying will not help: 200 is above the limit of 100 (api)",
  ],
];

for (const [args, method, answer, code, said] of ANSWERS) {
  test(`check prints: ${said}`, async (context) => {
    const { limiter, url } = await startFrontends(context);
    limiter.answers.set(method, answer);
    const outcome = await runHere(["check", ...args, "--url", url]);
    assert.deepEqual(outcome, { code, stdout: `${said}\n`, stderr: "" });
  });
}

test("--peek prints each limit, if there are several", async (context) => {
  const { limiter, url } = await startFrontends(context);
  const limits = [
    { name: "minute", limit: 100, remaining: 99, resetAfterMs: 100 },
    { name: "plan", limit: 50_000, remaining: 50_000, resetAfterMs: 0 },
  ];
  limiter.answers.set("peek", { ...decisionWith({ limitName: "minute" }), limits });
  const { stdout } = await runHere(["check", ...NAMED, "--peek", "--url", url]);
  assert.deepEqual(stdout.split("\n"), [
    "would be allowed, 99 of 100 remaining, full again in 100 ms (api, minute)",
    "  minute: 99 of 100 remaining, full again in 100 ms",
    "  plan: 50,000 of 50,000 remaining",
    "",
  ]);
});

test("--json prints the answer of the service, with the same exit code", async (context) => {
  const { limiter, url } = await startFrontends(context);
  const answer = decisionWith({ allowed: false, retryAfterMs: 5 });
  for (const [decision, code] of [
    [decisionWith(), 0],
    [answer, 1],
  ] as const) {
    limiter.answers.set("peek", { ...decision, limits: [] });
    const outcome = await runHere(["check", ...NAMED, "--peek", "--json", "--url", url]);
    assert.deepEqual(
      [outcome.code, JSON.parse(outcome.stdout)],
      [code, { ...decision, limits: [] }],
    );
  }
});

// The exit code is never 1, which means a denial, and no request is sent.
const MISTAKES: readonly (readonly [readonly string[], string])[] = [
  [[...NAMED, "--cost", "-1"], "It must be a whole number from 0 to 999999999999999."],
  [["api", "--peek"], "missing required argument 'key'"],
  [["--peek"], "missing required argument 'policy'"],
];

for (const [args, expected] of MISTAKES) {
  test(`check ${args.join(" ")} is a usage error`, async (context) => {
    const { limiter, url } = await startFrontends(context);
    const { code, stdout, stderr } = await runHere(["check", ...args, "--url", url]);
    assert.deepEqual([code, stdout], [2, ""]);
    assert.ok(stderr.includes(expected), stderr);
    assert.deepEqual(limiter.calls, []);
  });
}
