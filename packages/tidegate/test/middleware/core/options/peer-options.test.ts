// A user of express-rate-limit or @fastify/rate-limit keeps its options. The first error lists all that must change.

import assert from "node:assert/strict";
import { runInNewContext } from "node:vm";
import Fastify from "fastify";
import * as forExpress from "tidegate/express";
import * as forFastify from "tidegate/fastify";
import { test } from "vitest";

function messageOf(create: (options: never) => unknown, options: object): string {
  try {
    create(options as never);
  } catch (error) {
    return (error as Error).message;
  }
  return assert.fail("the options were accepted");
}

/** Does what the error says: it replaces each listed option by the code beside it, which may name the old values. */
function follow(message: string, options: Record<string, unknown>): Record<string, unknown> {
  const changed = { ...options };
  for (const [, names = "", code = ""] of message.matchAll(/^ {2}(.+?) -> (.+)$/gm)) {
    for (const name of names.split(", ")) delete changed[name];
    if (!code.startsWith("(")) Object.assign(changed, runInNewContext(`({ ${code} })`, options));
  }
  return changed;
}

test("the error has the call to write, and a line for each option", () => {
  const options = {
    windowMs: 900_000,
    max: 5,
    message: 'Too "many"',
    statusCode: 403,
    validate: false,
  };

  assert.equal(
    messageOf(forExpress.rateLimit, options),
    [
      'These options belong to express-rate-limit. Write app.use(limitRequests({ limit: 5, window: "15m" })), ' +
        "and change them like this:",
      '  windowMs -> window: "15m"',
      "  max -> limit: 5",
      String.raw`  message, statusCode -> onDenied: (req, res) => res.status(403).send("Too \"many\"")`,
      "  validate -> (remove it)",
    ].join("\n"),
  );
});

const callback = () => true;

test.for([
  {
    create: forExpress.limitRequests,
    options: {
      windowMs: 60_000,
      max: callback,
      message: { error: "slow down" },
      keyGenerator: callback,
      ipv6Subnet: 56,
      skipSuccessfulRequests: true,
      requestWasSuccessful: callback,
      standardHeaders: true,
      legacyHeaders: false,
      identifier: "api",
      passOnStoreError: true,
      requestPropertyName: "quota",
      logger: console,
    },
  },
  {
    create: forFastify.limitRequests,
    options: {
      global: false,
      max: 3,
      timeWindow: "1 minute",
      ban: 2,
      hook: "preHandler",
      cache: 10_000,
      continueExceeding: true,
      skipOnError: true,
      keyGenerator: callback,
      ipv6Subnet: 64,
      errorResponseBuilder: callback,
      enableDraftSpec: true,
      addHeaders: {},
    },
  },
])("the lines of one error are enough: %#", ({ create, options }) => {
  const changed = follow(messageOf(create, options), options);
  const { limiter, policy } = create(changed as never);
  assert.equal(limiter.describe(policy).limits[0]?.windowMs, 60_000);
});

test("app.register(plugin, options) gets the same error", () => {
  for (const plugin of [forFastify.rateLimit, forFastify.limitRequests, forFastify.default]) {
    // Fastify would call it like this, and let the error end the process.
    const args = [Fastify(), { max: 100, timeWindow: 5_000 }];
    assert.throws(() => Reflect.apply(plugin, undefined, args), {
      message: /Write await app.register\(limitRequests\(\{ limit: 100, window: "5s" \}\)\)/,
    });
  }
});
