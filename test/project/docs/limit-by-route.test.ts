// The keys of "Limit by route" in docs/middleware.md, with the real frameworks.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import type { AddressInfo } from "node:net";
import express from "express";
import Fastify from "fastify";
import { createLimiter, tokenBucket } from "tidegate";
import * as forExpress from "tidegate/express";
import * as forFastify from "tidegate/fastify";
import { test } from "vitest";

const PAGE = readFileSync(new URL("../../../docs/middleware.md", import.meta.url), "utf8");
const ROUTES = ["/orders/:id", "/users/:id"];

/** Returns the options of a middleware that allows one request, with the `key` from the framework's row of the page. */
function optionsOf(framework: string, clientIp: unknown) {
  const [, code] = new RegExp(`^\\| ${framework}.* \\| \`(.*clientIp.*)\``, "m").exec(PAGE)!;
  const api = { limits: [tokenBucket({ capacity: 1, refill: "1/h" })] };
  const key = new Function("clientIp", `return ${code}`)(clientIp);
  return { limiter: createLimiter({ policies: { api } }), policy: "api" as const, key };
}

async function assertCountsByRoute(url: string): Promise<void> {
  const statuses = [];
  for (const path of ["/orders/1", "/orders/2?a", "/users/1", "/unknown"]) {
    const response = await fetch(url + path);
    statuses.push(response.status);
  }

  // The second order shares the count of the first.
  assert.deepEqual(statuses, [200, 429, 200, 404]);
}

test("Express counts by route", async (t) => {
  const app = express();
  const limit = forExpress.rateLimit(optionsOf("Express", forExpress.clientIp));
  for (const route of ROUTES) app.get(route, limit, (_req, res) => res.end());
  const server = app.listen(0);
  t.onTestFinished(() => server.close().closeAllConnections());

  await assertCountsByRoute(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
});

test("Fastify counts by route", async (t) => {
  const app = Fastify();
  await app.register(forFastify.rateLimit(optionsOf("Fastify", forFastify.clientIp)));
  for (const route of ROUTES) app.get(route, async () => "");
  t.onTestFinished(() => app.close());

  await assertCountsByRoute(await app.listen({ host: "127.0.0.1", port: 0 }));
});
