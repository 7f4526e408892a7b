// Type-checked against the installed packages, with two ways of resolving modules.

import express from "express";
import { Redis } from "ioredis";
import { createLimiter, type Decision, type Limiter, tokenBucket } from "tidegate";
import { dynamodbStore } from "tidegate/dynamodb";
import { rateLimit } from "tidegate/express";
import { memcachedStore } from "tidegate/memcached";
import { mongodbStore } from "tidegate/mongodb";
import { mysqlStore } from "tidegate/mysql";
import { redisStore } from "tidegate/redis";
import type { Configuration } from "tidegate-server";

const limiter: Limiter = createLimiter({
  store: redisStore({ client: new Redis() }),
  policies: { api: { limits: [tokenBucket({ capacity: 100, refill: "10/s" })] } },
});
const decision: Decision = await limiter.check({ policy: "api", key: "user:42" });
const wait: number | null = decision.retryAfterMs;
const host: Configuration["host"] = "127.0.0.1";
express().use(rateLimit({ limiter, policy: "api", key: (req) => req.get("x-api-key") }));
// Their drivers are not installed.
const stores = [mysqlStore, mongodbStore, dynamodbStore, memcachedStore].map((create) =>
  create({ url: "" }),
);
console.log(wait, host, stores);
