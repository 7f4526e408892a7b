// The Express middleware rejects wrong options at construction, and names them.

import assert from "node:assert/strict";
import { createLimiter, fixedWindow } from "tidegate";
import { type RateLimitOptions, rateLimit } from "tidegate/express";
import { describe, it } from "vitest";
import { createTestLimiter } from "./express-setup.ts";

type Case = [
  what: string,
  options: unknown,
  error: { code: string; field: string; message: RegExp },
];

describe("rateLimit options", () => {
  const limiter = createTestLimiter();
  const table: Case[] = [
    ["none", undefined, { code: "INVALID_OPTION", field: "rateLimit", message: /an object with/ }],
    [
      "an unknown option",
      { limiter, policy: "api", keys: () => "k" },
      { code: "INVALID_OPTION", field: "keys", message: /did you mean "key"\?/ },
    ],
    [
      "no limiter",
      { policy: "api" },
      { code: "INVALID_OPTION", field: "limiter", message: /createLimiter\(\), got nothing/ },
    ],
    [
      "an invalid limiter",
      { limiter: {}, policy: "api" },
      { code: "INVALID_OPTION", field: "limiter", message: /createLimiter\(\), got \{\}/ },
    ],
    [
      "an unknown policy",
      { limiter, policy: "logni" },
      { code: "UNKNOWN_POLICY", field: "policy", message: /did you mean "login"\?/ },
    ],
    [
      "an unknown policy, although there is a default one",
      {
        limiter: createLimiter({
          policies: { login: { limits: [fixedWindow({ limit: 1, window: "1m" })] } },
          defaultPolicy: "login",
        }),
        policy: "logni",
      },
      { code: "UNKNOWN_POLICY", field: "policy", message: /did you mean "login"\?/ },
    ],
    [
      "no policy",
      { limiter },
      {
        code: "INVALID_OPTION",
        field: "policy",
        message: /a policy's name, a list.*or a function/,
      },
    ],
    [
      "a key that is not a function",
      { limiter, policy: "api", key: "user" },
      { code: "INVALID_OPTION", field: "key", message: /a function, got "user"/ },
    ],
    [
      "an empty list",
      { limiter, policy: [] },
      { code: "INVALID_OPTION", field: "policy", message: /got \[\]/ },
    ],
    [
      "a policy that is listed twice",
      { limiter, policy: ["api", "api"] },
      { code: "INVALID_OPTION", field: "policy", message: /different names/ },
    ],
    [
      "a key for an unknown policy",
      { limiter, policy: "api", key: { apo: () => "k" } },
      { code: "UNKNOWN_POLICY", field: "policy", message: /did you mean "api"/ },
    ],
    [
      "an option of another framework",
      { limiter, policy: "api", trustProxy: 1 },
      { code: "INVALID_OPTION", field: "trustProxy", message: /unknown option/ },
    ],
    [
      "a negative cost",
      { limiter, policy: "api", cost: -1 },
      { code: "INVALID_OPTION", field: "cost", message: /a whole number from 0.*got -1/ },
    ],
    [
      "a cost above the maximum",
      { limiter, policy: "api", cost: 1e15 },
      { code: "INVALID_OPTION", field: "cost", message: /from 0 to 9{15},.*got 10{15}$/ },
    ],
    [
      "a fractional cost",
      { limiter, policy: "api", cost: 0.5 },
      { code: "INVALID_OPTION", field: "cost", message: /got 0.5/ },
    ],
    [
      "a skip that is not a function",
      { limiter, policy: "api", skip: true },
      { code: "INVALID_OPTION", field: "skip", message: /a function, got true/ },
    ],
    [
      "a refundWhen that is not a function",
      { limiter, policy: "api", refundWhen: "failed" },
      { code: "INVALID_OPTION", field: "refundWhen", message: /a function, got "failed"/ },
    ],
    [
      "a plan that the policy lacks",
      { limiter, policy: "api", plan: "pro" },
      { code: "INVALID_REQUEST", field: "plan", message: /the policy has no plans/ },
    ],
    [
      "an unknown header version",
      { limiter, policy: "api", headers: "draft-5" },
      { code: "INVALID_OPTION", field: "headers", message: /"draft-11", got "draft-5"/ },
    ],
    ...[0, 31, 129, 64.5, "64"].map(
      (ipv6Prefix): Case => [
        `an IPv6 prefix of ${JSON.stringify(ipv6Prefix)}`,
        { limiter, policy: "api", ipv6Prefix },
        { code: "INVALID_OPTION", field: "ipv6Prefix", message: /from 32 to 128/ },
      ],
    ),
  ];
  for (const [what, options, expected] of table) {
    it(`rejects ${what}`, () => {
      assert.throws(() => rateLimit(options as RateLimitOptions), expected);
    });
  }
});
