// Uses entry points of the installed packages, and prints the name of each that worked. package.slow.test.ts runs it
// in a project that has installed the tarballs. The policy allows one request an hour for each key.

import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import express from "express";
import { createLimiter, fixedWindow, TidegateError, tokenBucket } from "tidegate";
import { limitModelFetch } from "tidegate/ai";
import { rateLimit } from "tidegate/express";
import { validateNumber } from "tidegate/internal/options";
import { attemptLogin, loginPolicies } from "tidegate/login";
import { openTelemetry } from "tidegate/opentelemetry";
import { redisStore } from "tidegate/redis";
import { startService } from "tidegate-server";

const policies = {
  api: {
    limits: [fixedWindow({ limit: 1, window: "1h" }), tokenBucket({ capacity: 5, refill: "1/d" })],
  },
};

const request = { policy: "api", key: "a" };
const limiter = createLimiter({ policies });

await useLimiter();
console.log("tidegate");
const url = await useExpress();
console.log("tidegate/express");
await useModelFetch(url);
console.log("tidegate/ai");
await useLogin();
console.log("tidegate/login");
await useOpenTelemetry();
console.log("tidegate/opentelemetry");
useOptions();
console.log("tidegate/internal/options");
assert.equal(typeof startService, "function");
console.log("tidegate-server");
useProtoFile();
console.log("proto");

if (process.env.REDIS_URL !== undefined) {
  await useRedis(process.env.REDIS_URL);
  console.log("tidegate/redis");
}
await limiter.close();

async function useLimiter() {
  assert.equal((await limiter.check(request)).allowed, true);
  assert.equal((await limiter.check(request)).allowed, false);
  await assert.rejects(limiter.check({ policy: "other", key: "a" }), TidegateError);
}

/** Returns the URL of its server, which is closed by then. */
async function useExpress() {
  const app = express().use(rateLimit({ limiter, policy: "api" }));
  app.get("/", (_req, res) => res.send("hello"));
  const server = app.listen(0, "127.0.0.1");
  await once(server, "listening");
  const url = `http://127.0.0.1:${server.address().port}/`;

  assert.deepEqual([(await fetch(url)).status, (await fetch(url)).status], [200, 429]);
  server.close();
  server.closeAllConnections();
  return url;
}

/** The budget is used up, so the call is denied before it is sent. */
async function useModelFetch(url) {
  const limits = [fixedWindow({ limit: 100_000, window: "30d", unit: "tokens" })];
  const tokens = createLimiter({ policies: { api: { limits } } });
  await tokens.check({ ...request, cost: { tokens: 100_000 } });

  const limitedFetch = limitModelFetch({ limiter: tokens, budgets: request });
  const denied = await limitedFetch(`${url}v1/responses`, { method: "POST", body: "{}" });
  assert.equal((await denied.json()).error.type, "rate_limit_error");
  await tokens.close();
}

async function useLogin() {
  const logins = createLimiter({ policies: loginPolicies() });
  const guess = { limiter: logins, account: "ada", ip: "203.0.113.9", verify: () => false };

  const results = await Promise.all(Array.from({ length: 8 }, () => attemptLogin(guess)));
  assert.equal(results.filter(({ outcome }) => outcome === "wrong").length, 5);
  await logins.close();
}

async function useOpenTelemetry() {
  const metricNames = [];
  const createMetric = (name) => ({ addCallback: () => metricNames.push(name) });
  const meter = { createObservableCounter: createMetric, createObservableGauge: createMetric };

  await createLimiter({ policies, telemetry: openTelemetry({ meter }) }).check(request);
  assert.ok(metricNames.includes("rate_limiter_request_total"));
}

function useOptions() {
  assert.throws(() => validateNumber("size", 9, { min: 1, max: 5 }), {
    field: "size",
    message: "size must be a number from 1 to 5, got 9",
  });
}

function useProtoFile() {
  const proto = import.meta.resolve("tidegate-server/proto/tidegate/v1/rate_limiter.proto");
  assert.match(readFileSync(fileURLToPath(proto), "utf8"), /service RateLimiter/);
}

async function useRedis(url) {
  // Other tests may keep the machine busy, so the timeout is generous.
  const patient = { api: { ...policies.api, timeout: "1s" } };
  const shared = createLimiter({ policies: patient, store: redisStore({ url }) });

  const first = await shared.check(request);
  const repeated = await shared.check(request);
  assert.deepEqual([first.allowed, first.source, repeated.allowed], [true, "store", false]);
  await shared.close();
}
