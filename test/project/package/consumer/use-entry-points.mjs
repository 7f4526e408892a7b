// Uses every entry point of the installed packages once, and prints the name of each that worked.

import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import express from "express";
import { createLimiter, fixedWindow, TidegateError, tokenBucket } from "tidegate";
import { limitModelFetch } from "tidegate/ai";
import { rateLimit } from "tidegate/express";
import { validateNumber } from "tidegate/internal/options";
import { openTelemetry } from "tidegate/opentelemetry";
import { redisStore } from "tidegate/redis";
import { startService } from "tidegate-server";
import { simulate } from "tidegate-simulator";

const policies = {
  api: {
    limits: [fixedWindow({ limit: 1, window: "1h" }), tokenBucket({ capacity: 5, refill: "1/d" })],
  },
};

const limiter = createLimiter({ policies });
assert.equal((await limiter.check({ policy: "api", key: "a" })).allowed, true);
assert.equal((await limiter.check({ policy: "api", key: "a" })).allowed, false);
await assert.rejects(limiter.check({ policy: "other", key: "a" }), TidegateError);
console.log("tidegate");

const app = express().use(rateLimit({ limiter, policy: "api" }));
app.get("/", (_req, res) => res.send("hello"));
const server = app.listen(0, "127.0.0.1");
await once(server, "listening");
const url = `http://127.0.0.1:${server.address().port}/`;
assert.deepEqual([(await fetch(url)).status, (await fetch(url)).status], [200, 429]);
server.close();
server.closeAllConnections();
console.log("tidegate/express");

const budgets = { policy: "api", key: "a" };
const denied = await limitModelFetch({ limiter, budgets })(`${url}v1/responses`, {
  method: "POST",
  body: "{}",
});
assert.equal((await denied.json()).error.type, "rate_limit_error");
console.log("tidegate/ai");

const names = [];
const create = (name) => ({ addCallback: () => names.push(name) });
const meter = { createObservableCounter: create, createObservableGauge: create };
const telemetry = openTelemetry({ meter });
await createLimiter({ policies, telemetry }).check({ policy: "api", key: "a" });
assert.ok(names.includes("rate_limiter_request_total"));
console.log("tidegate/opentelemetry");

const { configurations } = await simulate({
  name: "one",
  duration: "1s",
  nodes: { count: 1 },
  traffic: [{ rate: 10, arrivals: "constant", keys: ["a"] }],
  configurations: { central: { limits: policies.api.limits } },
});
assert.deepEqual(configurations[0].allowedOverIdeal, 1);
console.log("tidegate-simulator");

assert.throws(() => validateNumber("size", 9, { min: 1, max: 5 }), {
  field: "size",
  message: "size must be a number from 1 to 5, got 9",
});
console.log("tidegate/internal/options");

assert.equal(typeof startService, "function");
console.log("tidegate-server");

const proto = import.meta.resolve("tidegate-server/proto/tidegate/v1/rate_limiter.proto");
assert.match(readFileSync(fileURLToPath(proto), "utf8"), /service RateLimiter/);
console.log("proto");

if (process.env.REDIS_URL !== undefined) {
  // Other tests may keep the machine busy, so the timeout is generous.
  const patient = { api: { ...policies.api, timeout: "1s" } };
  const store = redisStore({ url: process.env.REDIS_URL });
  const shared = createLimiter({ policies: patient, store });
  const first = await shared.check({ policy: "api", key: "a" });
  const second = await shared.check({ policy: "api", key: "a" });
  assert.deepEqual([first.allowed, first.source, second.allowed], [true, "store", false]);
  await shared.close();
  console.log("tidegate/redis");
}
await limiter.close();
