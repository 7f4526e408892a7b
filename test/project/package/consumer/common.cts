// An application in TypeScript that is compiled to CommonJS.

import { createLimiter, tokenBucket } from "tidegate";
import { rateLimit } from "tidegate/express";
import { redisStore } from "tidegate/redis";
import { createClient } from "tidegate-client";

const policies = { api: { limits: [tokenBucket({ capacity: 1, refill: "1/h" })] } };
const limiter = createLimiter({ policies });
const check = () => limiter.checkNow({ policy: "api", key: "ada" })?.allowed;
console.log(check(), check());
rateLimit({ limiter: createClient({ url: "http://127.0.0.1:8080" }), policy: "api" });
// Loads ioredis.
void createLimiter({ policies, store: redisStore({ url: "redis://127.0.0.1:1" }) }).close();
// @ts-expect-error The declarations check policy names.
export const misspelt = () => limiter.check({ policy: "apo", key: "ada" });
