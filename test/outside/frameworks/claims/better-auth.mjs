// Checks what docs/recipes/better-auth.md says about better-auth itself. recipes.test.ts runs this program where that
// package is installed. By default, better-auth allows an address 3 sign-ins in 10 seconds.

import assert from "node:assert/strict";
import { betterAuth } from "better-auth";
import { betterAuthStorage } from "tidegate/drop-in";
import { redisStore } from "tidegate/redis";

const ADDRESS = "203.0.113.9";
const body = JSON.stringify({ email: "ada@example.com", password: "a wrong guess" });

/** Starts better-auth with these settings. Returns a function that sends it a request from an address. */
function startAuth(rateLimit) {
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

/** Guesses a password four times at once, and returns the responses that deny it. */
async function denialsOfFourGuesses(send) {
  const responses = await Promise.all([1, 2, 3, 4].map(() => send("sign-in/email", ADDRESS)));
  return responses.filter(({ status }) => status === 429);
}

/** The built-in limiter is off outside production, and names its header X-Retry-After. */
async function checkBuiltInLimiter() {
  assert.equal(
    (await denialsOfFourGuesses(startAuth(undefined))).length,
    0,
    "no limits outside production",
  );
  const [denied, ...others] = await denialsOfFourGuesses(startAuth({ enabled: true }));
  assert.equal(denied.headers.has("x-retry-after"), true);
  assert.equal(denied.headers.has("retry-after"), false);
  assert.deepEqual(others, [], "only the fourth guess is denied");
}

/** A custom storage gets only calls of `consume`, with the key and the rule. */
async function checkCallsOfStorage() {
  const calls = [];
  const consume = async (key, { max, window }) => {
    calls.push({ key, max, window });
    return { allowed: true, retryAfter: null };
  };
  const send = startAuth({
    enabled: true,
    customStorage: { consume, get: assert.fail, set: assert.fail },
  });
  await send("sign-in/email", ADDRESS);
  await send("get-session", ADDRESS);
  assert.deepEqual(calls.splice(0), [
    { key: "203.0.113.9|/sign-in/email", max: 3, window: 10 },
    { key: "203.0.113.9|/get-session", max: 100, window: 10 },
  ]);

  await send("get-session");
  await send("get-session");
  assert.equal(calls.length, 2);
  assert.equal(calls[0].key, calls[1].key, "without an address, all share one count");
}

/** A storage that fails lets no request pass. */
async function checkFailingStorage() {
  const failing = startAuth({
    enabled: true,
    customStorage: { consume: () => Promise.reject(new Error("down")) },
  });
  const failed = await failing("get-session", ADDRESS).catch(() => ({ status: 500 }));
  assert.equal(failed.status, 500);
}

/** With Tidegate's storage, nodes share their counts. */
async function checkSharedCounts() {
  const url = `redis://127.0.0.1:${process.env.REDIS_PORT}`;
  const storages = [1, 2, 3].map(() =>
    betterAuthStorage({ store: redisStore({ url }), prefix: "nodes" }),
  );
  const nodes = storages.map((customStorage) => startAuth({ enabled: true, customStorage }));
  assert.equal(
    (await Promise.all(nodes.map(denialsOfFourGuesses))).flat().length,
    9,
    "three nodes allow 3 of 12",
  );
  await Promise.all(storages.map((storage) => storage.close()));
}

await checkBuiltInLimiter();
await checkCallsOfStorage();
await checkFailingStorage();
await checkSharedCounts();
