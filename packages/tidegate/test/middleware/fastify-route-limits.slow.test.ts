// Routes with a limit of their own under limitRequests(), and routes that still have one of @fastify/rate-limit.

import assert from "node:assert/strict";
import peer from "@fastify/rate-limit";
import Fastify, { type FastifyInstance, type InjectOptions } from "fastify";
import { memoryStore } from "tidegate";
import { limitRequests, rateLimit } from "tidegate/fastify";
import { test } from "vitest";

const ok = async () => "ok";
const STRICT = { config: { tidegate: { limit: 2, window: "15m" } } };

async function createApp(options: object = {}): Promise<FastifyInstance> {
  const app = Fastify();
  await app.register(limitRequests({ limit: 3, window: "1h", ...options }));
  return app;
}

async function countAllowed(app: FastifyInstance, url: string, more: InjectOptions = {}) {
  let allowed = 0;
  for (let index = 0; index < 6; index += 1) {
    if ((await app.inject({ url, ...more })).statusCode === 200) allowed += 1;
  }
  return allowed;
}

test("each route with a limit counts alone, in place of the plugin's limit", async () => {
  const app = await createApp();
  app.get("/", ok).get("/login", STRICT, ok).post("/login", STRICT, ok);
  app.get("/users/:id", STRICT, ok).get("/users/_id", STRICT, ok);
  app.get("/feed", { config: { tidegate: { limit: async () => 5 } } }, ok);

  const { headers } = await app.inject({ url: "/login", method: "HEAD" });
  assert.equal(headers["ratelimit-policy"], '"get.login";q=2;w=900');
  assert.equal(await countAllowed(app, "/login"), 1);
  assert.equal(await countAllowed(app, "/login", { method: "POST" }), 2);
  assert.equal(await countAllowed(app, "/users/1"), 2);
  assert.equal(await countAllowed(app, "/users/_id"), 2);
  assert.equal(await countAllowed(app, "/feed"), 5);
  assert.equal(await countAllowed(app, "/"), 3);
});

test("a route keeps the plugin's store and key, also if it was added before the plugin had loaded", async () => {
  const options = { limit: 3, window: "1h", store: memoryStore(), name: "api", key: () => "ada" };
  const first = (await createApp(options)).get("/login", STRICT, ok);
  const second = Fastify().register(limitRequests(options)).get("/login", STRICT, ok);

  const { headers } = await first.inject({ url: "/login", remoteAddress: "192.0.2.1" });
  assert.equal(headers["ratelimit-policy"], '"api.get.login";q=2;w=900');
  assert.equal(await countAllowed(second, "/login"), 1);
});

test("two versions of a route may have different limits", async () => {
  const app = await createApp();
  for (const limit of [1, 4]) {
    app.get("/", { constraints: { version: `${limit}.0.0` }, config: { tidegate: { limit } } }, ok);
  }

  assert.equal(await countAllowed(app, "/", { headers: { "accept-version": "1.x" } }), 1);
  assert.equal(await countAllowed(app, "/", { headers: { "accept-version": "4.x" } }), 4);
});

test("two versions of a route may have functions with the same source", async () => {
  const app = await createApp();
  for (const size of [1, 4]) {
    const config = { tidegate: { limit: () => size } };
    app.get("/", { constraints: { version: `${size}.0.0` }, config }, ok);
  }

  assert.equal(await countAllowed(app, "/", { headers: { "accept-version": "4.x" } }), 4);
  assert.equal(await countAllowed(app, "/", { headers: { "accept-version": "1.x" } }), 1);
});

test.for([
  [{ tidegate: { limit: -1 } }, /^limit must be/],
  [
    { tidegate: { max: 5, timeWindow: 1_000 } },
    /POST \/login.*\n {2}max -> limit: 5\n.* window: "1s"/,
  ],
  [
    { rateLimit: { max: 5, timeWindow: "15 minutes" } },
    /Write config: \{ tidegate: \{ limit: 5, window: "15m" \} \}$/,
  ],
  [
    { rateLimit: { max: 5, keyGenerator: ok } },
    /\{ limit: 5 \} \}, and .*\n {2}keyGenerator -> key/,
  ],
  [{ rateLimit: false }, /Write config: \{ tidegate: false \}$/],
] as const)("a wrong config fails at the start: %j", async ([config, message]) => {
  const app = await createApp();
  assert.throws(() => app.post("/login", { config: config as never }, ok), { message });
});

test("config.rateLimit stays valid as long as its own plugin is registered", async () => {
  const app = await createApp();
  await app.register(peer, { global: false });
  app.get("/login", { config: { rateLimit: { max: 1 } } }, ok);

  assert.equal(await countAllowed(app, "/login"), 1);
});

test("config.rateLimit on a route that was added before the plugin had loaded causes one warning", async () => {
  const warnings: string[] = [];
  const onWarning = ({ message }: { message: string }) => warnings.push(message);
  const app = Fastify().register(limitRequests({ limit: 3, window: "1h", onWarning }));
  app.get("/", ok).get("/login", { config: { rateLimit: { max: 1 } } }, ok);

  for (const url of ["/", "/unknown", "/login"]) await countAllowed(app, url);
  assert.equal(warnings.length, 1);
  assert.match(warnings[0]!, /GET \/login .* Write config: \{ tidegate: \{ limit: 1 \} \}$/);
});

test("under rateLimit(), the error for config.rateLimit advises a policy", async () => {
  const { limiter, policy } = limitRequests({ limit: 3, window: "1h" });
  const app = Fastify();
  await app.register(rateLimit({ limiter, policy }));

  const config = { rateLimit: { max: 5, timeWindow: 1_000 } };
  assert.throws(() => app.get("/login", { config }, ok), {
    message: /slidingWindow\(\{ limit: 5, window: "1s" \}\).* \{ policy: "strict" \} \}$/,
  });
});
