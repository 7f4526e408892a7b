// What docs/recipes/better-auth.md says about better-auth.

import assert from "node:assert/strict";
import { betterAuth } from "better-auth";
import { betterAuthStorage } from "tidegate/drop-in";
import { redisStore } from "tidegate/redis";

const body = JSON.stringify({ email: "ada@example.com", password: "a wrong guess" });

/** Starts better-auth with these settings. Returns a function that sends it a request from an address. */
function create(rateLimit) {
  const options = { baseURL: "https://example.com", logger: { disabled: true } };
  const { handler } = betterAuth({ ...options, emailAndPassword: { enabled: true }, rateLimit });
  return (path, address) => {
    const headers = {
      "content-type": "application/json",
      ...(address && { "x-forwarded-for": address }),
    };
    const init = path === "get-session" ? { headers } : { method: "POST", headers, body };
    return handler(new Request(`https://example.com/api/auth/${path}`, init));
  };
}

const guesses = (send) => Promise.all([1, 2, 3, 4].map(() => send("sign-in/email", "203.0.113.9")));
const denials = async (send) => (await guesses(send)).filter(({ status }) => status === 429);

assert.equal((await denials(create(undefined))).length, 0, "no limits outside production");
const [denied, ...others] = await denials(create({ enabled: true }));
assert.equal(denied.headers.has("x-retry-after"), true);
assert.equal(denied.headers.has("retry-after"), false);
assert.deepEqual(others, [], "only the fourth guess is denied");

// A custom storage gets only calls of `consume`, with the key and the rule.
const calls = [];
const consume = async (key, { max, window }) => {
  calls.push({ key, max, window });
  return { allowed: true, retryAfter: null };
};
const send = create({
  enabled: true,
  customStorage: { consume, get: assert.fail, set: assert.fail },
});
await send("sign-in/email", "203.0.113.9");
await send("get-session", "203.0.113.9");
assert.deepEqual(calls.splice(0), [
  { key: "203.0.113.9|/sign-in/email", max: 3, window: 10 },
  { key: "203.0.113.9|/get-session", max: 100, window: 10 },
]);
await send("get-session");
await send("get-session");
assert.equal(calls.length, 2);
assert.equal(calls[0].key, calls[1].key, "without an address, all share one count");

// A storage that fails lets no request pass.
const failing = create({
  enabled: true,
  customStorage: { consume: () => Promise.reject(new Error("down")) },
});
const failed = await failing("get-session", "203.0.113.9").catch(() => ({ status: 500 }));
assert.equal(failed.status, 500);

// With Tidegate's storage, nodes share their counts.
const url = `redis://127.0.0.1:${process.env.REDIS_PORT}`;
const storages = [1, 2, 3].map(() =>
  betterAuthStorage({ store: redisStore({ url }), prefix: "nodes" }),
);
const nodes = storages.map((customStorage) => create({ enabled: true, customStorage }));
assert.equal((await Promise.all(nodes.map(denials))).flat().length, 9, "three nodes allow 3 of 12");
await Promise.all(storages.map((storage) => storage.close()));
