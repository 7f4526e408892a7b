// The messages of the checks: suggestions, and no passwords.

import assert from "node:assert/strict";
import { inspect } from "node:util";
import { Redis } from "ioredis";
import { createClient } from "redis";
import { createLimiter, fixedWindow } from "tidegate";
import { expressRateLimitStore } from "tidegate/drop-in";
import { limitRequests, rateLimit } from "tidegate/express";
import { optionError, show, validateWord } from "tidegate/internal/options";
import { postgresStore } from "tidegate/postgres";
import { redisStore } from "tidegate/redis";
import { test } from "vitest";

const WORDS = ["memory", "central", "for", "error"];
const suggestions: readonly (readonly [written: string, meant: string | undefined])[] = [
  ["memroy", "memory"],
  ["centrall", "central"],
  ["fro", "for"],
  ["ERROR", "error"],
  ["eror", "error"],
  ["foo", "for"],
  ["meory1", "memory"],
  ["mmry12", undefined],
  ["x", undefined],
  ["m".repeat(100_000), undefined],
];
for (const [written, meant] of suggestions) {
  test(`suggests ${meant ?? "nothing"} for ${written.slice(0, 10)}`, () => {
    const hint = meant === undefined ? /\.{0,3}"$/ : new RegExp(`; did you mean ${meant}\\?$`);
    assert.throws(() => validateWord("a", written, WORDS), { field: "a", message: hint });
  });
}

test("error messages show no passwords", () => {
  const url = `redis://:hunter2${"x".repeat(100)}@host`;
  assert.equal(show(url), '"redis://***@host"');
  assert.equal(optionError("host", "a name", url).message, `host must be a name, got ${show(url)}`);
});

test("an object is shown by its class or its fields, without their values", () => {
  const cycle: unknown[] = [1];
  cycle.push(cycle);

  assert.equal(show(new Map()), "an instance of Map");
  assert.equal(show({ pin: 4711, "a\nb": "c", tls: true }), '{ pin, "a\\nb", tls: true }');
  assert.equal(show(["a", { pin: 4711 }]), '["a",{ pin }]');
  assert.equal(show(cycle), "[1,[...]]");
});

const SECRET_URL = "redis://:hunter2@127.0.0.1:1";
const policies = { api: { limits: [fixedWindow({ limit: 1, window: "1s" })] } };

const VALUES_WITH_SECRETS: Record<string, () => unknown> = {
  "a client of ioredis": () => new Redis(SECRET_URL, { lazyConnect: true }),
  "a client of node-redis": () => createClient({ url: SECRET_URL }),
  "an object with a URL": () => ({ address: SECRET_URL }),
  "an object with a secret under any name": () => ({ login: { pw: "hunter2" } }),
  "an instance of URL": () => new URL(SECRET_URL),
  "a list of URLs": () => [SECRET_URL],
  "a connection string": () => "host:6380,password=hunter2,ssl=True",
  "a URL without its scheme": () => "default:hunter2@host:6379",
  "a URL without its scheme and user": () => "hunter2@host:6379",
  "a line of an environment file": () => "REDIS_PASSWORD=hunter2",
  "a command": () => "redis-cli -h host -a hunter2",
};

const WRONG_PLACES: ((value: never) => unknown)[] = [
  (store) => createLimiter({ store, policies }),
  (store) => limitRequests({ limit: 1, window: "1s", name: "api", store }),
  (store) => expressRateLimitStore({ store, prefix: "api" }),
  (limiter) => rateLimit({ limiter, policy: "api" }),
  (url) => redisStore({ url }),
  (options) => redisStore(options),
  (options) => postgresStore(options),
];

for (const [name, createValue] of Object.entries(VALUES_WITH_SECRETS)) {
  test(`${name} in the wrong place is rejected without its password`, () => {
    for (const pass of WRONG_PLACES) {
      assert.throws(
        () => pass(createValue() as never),
        (error) => !inspect(error, { depth: 9 }).includes("hunter2"),
        `${pass}`,
      );
    }
  });
}

test("the error of a store has no fields of its client's error, such as a password", async (t) => {
  // ioredis 5 attaches the command to the error of a failed login.
  const command = { name: "auth", args: ["hunter2"] };
  const send = () => Promise.reject(Object.assign(new Error("WRONGPASS"), { command }));
  const limiter = createLimiter({ store: redisStore({ send }), policies });
  t.onTestFinished(() => limiter.close());

  await assert.rejects(limiter.ping(), (error) => {
    assert.match(inspect(error), /cause.*WRONGPASS/);
    return !inspect(error, { depth: 9 }).includes("hunter2");
  });
});
