// rateLimit() of Express checks its options when it is called, so that a mistake stops the application at its start.
// Each error has a code, the field at fault, and a message that helps to mend it. The limiter has the policies "api",
// "login" and "exports".

import assert from "node:assert/strict";
import { createLimiter, fixedWindow } from "tidegate";
import { type RateLimitOptions, rateLimit } from "tidegate/express";
import { describe, it } from "vitest";
import { createTestLimiter } from "./express-setup.ts";

const limiter = createTestLimiter();
const VALID = { limiter, policy: "api" };

const invalidOption = (field: string, message: RegExp) => ({
  code: "INVALID_OPTION",
  field,
  message,
});
const unknownPolicy = (message: RegExp) => ({ code: "UNKNOWN_POLICY", field: "policy", message });

function itRejects(what: string, options: unknown, expectedError: object): void {
  it(`rejects ${what}`, () => {
    assert.throws(() => rateLimit(options as RateLimitOptions), expectedError);
  });
}

describe("the options as a whole", () => {
  itRejects("none", undefined, invalidOption("rateLimit", /an object with/));
  itRejects(
    "an unknown option",
    { ...VALID, keys: () => "k" },
    invalidOption("keys", /did you mean "key"\?/),
  );
  itRejects(
    "an option of another framework",
    { ...VALID, trustProxy: 1 },
    invalidOption("trustProxy", /unknown option/),
  );
});

describe("the limiter", () => {
  itRejects(
    "no limiter",
    { policy: "api" },
    invalidOption("limiter", /createLimiter\(\), got nothing/),
  );
  itRejects(
    "an invalid limiter",
    { ...VALID, limiter: {} },
    invalidOption("limiter", /createLimiter\(\), got \{\}/),
  );
});

describe("the policy and its plan", () => {
  const withDefaultPolicy = createLimiter({
    policies: { login: { limits: [fixedWindow({ limit: 1, window: "1m" })] } },
    defaultPolicy: "login",
  });

  itRejects(
    "no policy",
    { limiter },
    invalidOption("policy", /a policy's name, a list.*or a function/),
  );
  itRejects(
    "an unknown policy",
    { limiter, policy: "logni" },
    unknownPolicy(/did you mean "login"\?/),
  );
  itRejects(
    "an unknown policy, although there is a default one",
    { limiter: withDefaultPolicy, policy: "logni" },
    unknownPolicy(/did you mean "login"\?/),
  );
  itRejects("an empty list", { limiter, policy: [] }, invalidOption("policy", /got \[\]/));
  itRejects(
    "a policy that is listed twice",
    { limiter, policy: ["api", "api"] },
    invalidOption("policy", /different names/),
  );
  itRejects(
    "a plan that the policy lacks",
    { ...VALID, plan: "pro" },
    { code: "INVALID_REQUEST", field: "plan", message: /the policy has no plans/ },
  );
});

describe("the key", () => {
  itRejects(
    "a key that is not a function",
    { ...VALID, key: "user" },
    invalidOption("key", /a function, got "user"/),
  );
  itRejects(
    "a key for an unknown policy",
    { ...VALID, key: { apo: () => "k" } },
    unknownPolicy(/did you mean "api"/),
  );

  for (const ipv6Prefix of [0, 31, 129, 64.5, "64"]) {
    itRejects(
      `an IPv6 prefix of ${JSON.stringify(ipv6Prefix)}`,
      { ...VALID, ipv6Prefix },
      invalidOption("ipv6Prefix", /from 32 to 128/),
    );
  }
});

describe("the cost", () => {
  itRejects(
    "a negative cost",
    { ...VALID, cost: -1 },
    invalidOption("cost", /a whole number from 0.*got -1/),
  );
  itRejects("a fractional cost", { ...VALID, cost: 0.5 }, invalidOption("cost", /got 0.5/));
  itRejects(
    "a cost above the maximum",
    { ...VALID, cost: 1e15 },
    invalidOption("cost", /from 0 to 999999999999999,.*got 1000000000000000$/),
  );
});

describe("the other options", () => {
  itRejects(
    "a skip that is not a function",
    { ...VALID, skip: true },
    invalidOption("skip", /a function, got true/),
  );
  itRejects(
    "a refundWhen that is not a function",
    { ...VALID, refundWhen: "failed" },
    invalidOption("refundWhen", /a function, got "failed"/),
  );
  itRejects(
    "an unknown header version",
    { ...VALID, headers: "draft-5" },
    invalidOption("headers", /"draft-11", got "draft-5"/),
  );
});
