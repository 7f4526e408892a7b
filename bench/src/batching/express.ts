// An Express application with the middleware of one checkout, in its own process. Arguments: the checkout, the port of
// Redis, and the token bucket as JSON. The path of a request is its key. A measurement returns the process id and the
// port.

import { once } from "node:events";
import type { AddressInfo } from "node:net";
import express from "express";
import { Redis } from "ioredis";
import { importLibrary, patientOptionsOf } from "../against/checkout.ts";
import { answerMeasurements } from "../process/answer.ts";

const [checkout, redisPort, bucket] = process.argv.slice(2);
const load = (subpath: string) => importLibrary(checkout!, subpath);
const { createLimiter, tokenBucket }: typeof import("tidegate") = await load(".");
const { redisStore }: typeof import("tidegate/redis") = await load("./redis");
const { rateLimit }: typeof import("tidegate/express") = await load("./express");

const client = new Redis({ port: Number(redisPort), autoResendUnfulfilledCommands: false });
const limiter = createLimiter({
  store: redisStore({ client }),
  policies: {
    api: {
      limits: [tokenBucket(JSON.parse(bucket!))],
      ...patientOptionsOf(checkout!),
    },
  },
});
const server = express()
  .use(rateLimit({ limiter, policy: "api", key: (request) => request.url }))
  .use((_request, response) => void response.status(204).end())
  .listen(0, "127.0.0.1");
// Its connections are idle while the other contenders run.
server.keepAliveTimeout = 0;
await once(server, "listening");

answerMeasurements(async () => ({
  pid: process.pid,
  port: (server.address() as AddressInfo).port,
}));
