// The Fastify plugin. testMiddleware() runs the contract that all frameworks share. The other tests cover what only
// Fastify has: the options of a route in `config.tidegate`, and the choice of the hook in which the plugin runs. They
// use app.inject(), which needs no server. The policies are:
//
//   api      a bucket of 3 units, of which one returns in 10 s
//   login    2 units in a fixed window of a minute
//   exports  2 permits, with a ttl of 30 s
//
// In the header RateLimit, r is the remaining units, and t the seconds until there are more.

import assert from "node:assert/strict";
import Fastify, { type FastifyReply, type FastifyRequest } from "fastify";
import { createLimiter, fixedWindow } from "tidegate";
import { clientIp, type RateLimitOptions, rateLimit, rateLimitHook } from "tidegate/fastify";
import { describe, it, onTestFinished } from "vitest";
import { errorBody, listen, responseHeadersFor, seenInNode, translator } from "./adapter.ts";
import { createSetup, createWarningLog, fastifyTrustOf, remaining } from "./contract-setup.ts";
import { testMiddleware } from "./middleware-contract.ts";

/** Turns the contract's options, which know no framework, into those for Fastify. */
const optionsOf = translator<RateLimitOptions>({
  request: seenInNode,
  response: (_request, reply) => ({ status: reply.statusCode, sent: reply.raw.writableFinished }),
  answer: (_request, reply, decision) => reply.code(418).send(decision.limitName),
  pass: (_request, _reply, _decision, done) => done(),
});

testMiddleware({
  name: "Fastify",
  proxySetting: /Fastify\(\{ trustProxy/,
  async serve({ guards, answer, trustProxy }) {
    // If the contract gives a number of proxies, its only proxy is the test itself, on loopback.
    const app = Fastify({ trustProxy: fastifyTrustOf(trustProxy) });
    for (const guard of guards) app.register(rateLimit(optionsOf(guard)));
    app.setErrorHandler((error, _request, reply) => reply.code(500).send(errorBody(error)));
    app.all("/*", async (request, reply) => {
      reply.headers(responseHeadersFor(seenInNode(request)));
      reply.code(await answer(seenInNode(request)));
      return JSON.stringify(request.rateLimit ?? null);
    });
    await app.ready();
    return listen(app.server);
  },
});

const ok = async () => "ok";

describe("rateLimit on Fastify: the options of routes", () => {
  it("uses the options of a route for GET and HEAD, and the defaults for unknown paths", async () => {
    const app = Fastify();
    app.register(rateLimit({ limiter: createSetup().limiter, policy: "api" }));
    app.get("/login", { config: { tidegate: { policy: "login" } } }, ok);
    app.get("/health", { config: { tidegate: false } }, ok);

    assert.equal((await app.inject("/login")).headers.ratelimit, '"login";r=1;t=60');
    assert.equal(
      (await app.inject({ method: "HEAD", url: "/login" })).headers.ratelimit,
      '"login";r=0;t=60',
    );
    assert.equal((await app.inject("/health")).headers.ratelimit, undefined);
    assert.equal((await app.inject("/unknown")).headers.ratelimit, '"api";r=2;t=10');
  });

  it("without a default policy, limits only the routes that name one", async () => {
    const app = Fastify();
    await app.register(rateLimit({ limiter: createSetup().limiter, cost: 3 }));
    app.get("/", ok).get("/login", { config: { tidegate: { policy: "login" } } }, ok);

    assert.throws(
      () => app.get("/a", { config: { tidegate: { policy: "logni" } } }, ok),
      /did you mean "login"/,
    );
    assert.throws(() => app.get("/b", { config: { tidegate: { cost: 2 } } }, ok), {
      field: "policy",
    });

    assert.equal((await app.inject("/")).statusCode, 200);
    assert.equal((await app.inject("/login")).statusCode, 429);
  });
});

/** Creates an app whose routes authenticate the user "ada" in the same hook in which the plugin runs. */
async function createAppWithLogin(hook: "preValidation" | "preHandler") {
  const users = new WeakMap<FastifyRequest, string>();
  const authenticate = async (request: FastifyRequest) => void users.set(request, "ada");
  const key = (request: FastifyRequest) => users.get(request) ?? clientIp(request);
  const { limiter } = createSetup();
  const { codes, onWarning } = createWarningLog();
  const app = Fastify();
  await app.register(rateLimit({ limiter, policy: "api", key, hook, onWarning }));

  // Two routes share this object, and each must still count a request only once.
  const sharedOptions = { [hook]: [authenticate] };
  app.get("/single", { [hook]: authenticate }, ok);
  app.get("/shared", sharedOptions, ok);
  app.register(async (child) => child.get("/", sharedOptions, ok), { prefix: "/child" });
  app.get("/health", { config: { tidegate: false } }, ok);

  const rateLimitOf = async (url: string) => (await app.inject(url)).headers.ratelimit;
  return { app, limiter, codes, rateLimitOf };
}

describe("rateLimit on Fastify: hooks", () => {
  it("reads the body in a later hook, of the plugin or of a route", async () => {
    const { limiter } = createSetup();
    const key = (request: FastifyRequest) => (request.body as { name: string }).name;
    const app = Fastify();
    await app.register(rateLimit({ limiter, policy: "api", key, hook: "preHandler" }));
    app.post("/", { preHandler: rateLimitHook({ limiter, policy: "login", key }) }, ok);

    const { headers } = await app.inject({ method: "POST", url: "/", payload: { name: "ada" } });

    assert.equal(headers.ratelimit, '"login";r=1;t=60, "api";r=2;t=10');
  });

  for (const hook of ["preValidation", "preHandler"] as const) {
    it(`in ${hook}, counts the user whom a route's own hook authenticates, once a request`, async () => {
      const { app, limiter, codes, rateLimitOf } = await createAppWithLogin(hook);

      assert.match(String(await rateLimitOf("/single")), /^"api";r=2;/);
      assert.match(
        String((await app.inject({ method: "HEAD", url: "/shared" })).headers.ratelimit),
        /^"api";r=1;/,
      );
      assert.match(String(await rateLimitOf("/child/")), /^"api";r=0;/);
      assert.equal(await remaining(limiter, "api", "ada"), 0);
      assert.deepEqual(codes, []);
    });

    it(`in ${hook}, skips an exempt route, and counts an unknown path by its address`, async () => {
      const { codes, rateLimitOf } = await createAppWithLogin(hook);
      await rateLimitOf("/single");

      assert.equal(await rateLimitOf("/health"), undefined);
      assert.match(String(await rateLimitOf("/unknown")), /^"api";r=2;/);
      assert.deepEqual(codes, []);
    });
  }

  for (const hook of ["onRequest", "preValidation", "preHandler"] as const) {
    it(`in ${hook}, does not count a request again if its route calls callNotFound()`, async () => {
      const { limiter } = createSetup();
      const app = Fastify();
      await app.register(rateLimit({ limiter, policy: "api", hook }));
      app.get("/file", (_request, reply) => reply.callNotFound());
      app.get("/free", { config: { tidegate: false } }, (_request, reply) => reply.callNotFound());

      for (const url of ["/file", "/free"]) assert.equal((await app.inject(url)).statusCode, 404);
      assert.equal(await remaining(limiter, "api", "127.0.0.1"), 2, "only /file is counted, once");
    });
  }

  it("explains how to limit one route if the plugin is used as its hook", async () => {
    const plugin = rateLimit({ limiter: createSetup().limiter, policy: "login" });
    const response = await Fastify()
      .get("/", { preHandler: plugin as never }, ok)
      .inject("/");

    assert.equal(response.statusCode, 500);
    assert.match(response.json().message, /is no hook.*register it inside.*rateLimitHook/);
  });

  it("in a later hook, limits a route that was added before the plugin loaded, and warns", async () => {
    const { codes, onWarning } = createWarningLog();
    const { limiter } = createSetup();
    const app = Fastify();

    // Not awaited, so the route is added first.
    app.register(rateLimit({ limiter, policy: "login", hook: "preHandler", onWarning }));
    app.get("/", ok);

    for (const status of [200, 200, 429]) assert.equal((await app.inject("/")).statusCode, status);
    assert.deepEqual(codes, ["TIDEGATE_ROUTE_BEFORE_PLUGIN"]);
  });
});

describe("rateLimit on Fastify: injected requests and mistakes", () => {
  it("rejects an address that the application has set, if it is no IP address", async () => {
    const app = Fastify();
    app.addHook(
      "onRequest",
      async (request) => void Object.defineProperty(request, "ip", { value: "unknown" }),
    );
    app.register(rateLimit({ limiter: createSetup().limiter, policy: "api" }));

    assert.match((await app.get("/", ok).inject("/")).body, /IPv4 or IPv6 address/);
  });

  it("releases the permit of an injected request", async () => {
    const { limiter, store } = createSetup();
    const app = Fastify();
    app.register(rateLimit({ limiter, policy: "exports" }));

    await app.get("/", ok).inject("/");
    await store.untilAsked("settle", 1);
  });

  it("shows the right call if it is registered without its options", () => {
    assert.throws(
      () => rateLimit(Fastify() as never),
      /write app.register\(rateLimit\(options\)\)/,
    );
  });

  it("rejects a misspelt policy", () => {
    const limiter = createLimiter({
      policies: { api: { limits: [fixedWindow({ limit: 1, window: "1m" })] } },
    });
    // @ts-expect-error The compiler rejects it too.
    assert.throws(() => rateLimit({ limiter, policy: "apo" }), { code: "UNKNOWN_POLICY" });
  });
});

describe("rateLimit on Fastify: an answer through reply.raw", () => {
  async function answerWith(answer: (reply: FastifyReply) => unknown) {
    const app = Fastify();
    await app.register(rateLimit({ limiter: createSetup().limiter, policy: "api" }));
    app.get("/", (_request, reply) => void answer(reply));
    await app.ready();

    const server = await listen(app.server);
    onTestFinished(server.close);
    return (await fetch(server.url)).headers;
  }

  it("has the headers", async () => {
    for (const answer of [
      ({ raw }: FastifyReply) => raw.end(),
      (reply: FastifyReply) =>
        reply.hijack().raw.writeHead(200, { "content-type": "text/event-stream" }).end(),
    ]) {
      const headers = await answerWith(answer);
      assert.equal(headers.get("ratelimit"), '"api";r=2;t=10');
      assert.ok(headers.has("ratelimit-policy"));
    }
  });

  it("lacks them if the handler has removed them, or a shared cache may keep it", async () => {
    for (const answer of [
      (reply: FastifyReply) => reply.removeHeader("ratelimit").raw.end(),
      (reply: FastifyReply) => reply.removeHeader("ratelimit").send(),
      ({ raw }: FastifyReply) =>
        raw.writeHead(200, { "cache-control": "public, max-age=60" }).end(),
    ]) {
      assert.equal((await answerWith(answer)).get("ratelimit"), null);
    }
  });
});
