// Express and Fastify hide the end of a handler, so the middleware infers it from the response. Each client here
// disconnects, and its permit must come back when the handler ends: neither earlier, nor only with its ttl of an hour.

import assert from "node:assert/strict";
import { once } from "node:events";
import { type IncomingMessage, request, type ServerResponse } from "node:http";
import { connect } from "node:http2";
import { PassThrough, Readable } from "node:stream";
import express from "express";
import Fastify from "fastify";
import { concurrency } from "tidegate";
import { rateLimit } from "tidegate/express";
import { rateLimitHook, rateLimit as rateLimitPlugin } from "tidegate/fastify";
import { describe, it, type TestContext } from "vitest";
import { listen } from "../adapter.ts";
import { createGate, createSetup, remaining } from "../contract-setup.ts";

type Handler = (req: IncomingMessage, res: ServerResponse) => unknown;

function createLimit() {
  const limits = [concurrency({ limit: 1, ttl: "1h" })];
  const { limiter, store } = createSetup(undefined, { first: { limits }, second: { limits } });
  const options = (policy: string) => ({ limiter, policy, key: () => "nobody" });
  const freePermits = async () =>
    (await remaining(limiter, "first")) + (await remaining(limiter, "second"));
  return { store, guards: [options("first"), options("second")], freePermits };
}

/** Starts a request behind two middlewares with a permit each, and disconnects once its handler has run. */
async function leaveExpress(t: TestContext, handler: Handler) {
  const limit = createLimit();
  const handled = Promise.withResolvers<ServerResponse>();
  const app = express()
    // Like a logger, whose listener says nothing about the handler.
    .use((_req, res, next) => next(void res.on("close", () => {})))
    .use(limit.guards.map((guard) => rateLimit(guard)))
    .use((req, res) => {
      handler(req, res);
      handled.resolve(res);
    });
  const server = await listen(app);
  t.onTestFinished(server.close);

  const client = request(server.url).on("error", () => {});
  client.end();
  const res = await handled.promise;
  client.destroy();
  await server.untilClosed(1);
  return { ...limit, res };
}

describe("a stream in Express whose client leaves", () => {
  const stopping: Record<string, Handler> = {
    "the request's close": (req) => req.on("close", () => {}),
    "the response's close": (_req, res) => res.once("close", () => {}),
    "the socket's close": (req) => req.socket.on("close", () => {}),
    "a pipe": (_req, res) => new PassThrough().pipe(res),
  };
  for (const [name, watchClient] of Object.entries(stopping)) {
    it(`releases its permit at once if it stops with ${name}`, async (t) => {
      const { store, freePermits } = await leaveExpress(t, (req, res) => {
        res.write("data: 1\n\n");
        watchClient(req, res);
      });

      await store.untilAsked("settle", 2);
      assert.equal(await freePermits(), 2);
    });
  }

  const endings: Record<string, (res: ServerResponse) => unknown> = {
    "end()": (res) => res.end(),
    "destroy()": (res) => res.destroy(),
    "a pipe": (res) => Readable.from(["rest"]).pipe(res),
    "Express closes the socket after an error": (res) => res.req.socket.destroy(),
  };
  for (const [name, finish] of Object.entries(endings)) {
    it(`holds its permit while it goes on writing, until ${name}`, async (t) => {
      const { store, freePermits, res } = await leaveExpress(t, (_req, res) => res.write("1"));
      res.write("2");
      assert.equal(await freePermits(), 0);

      finish(res);
      await store.untilAsked("settle", 2);
      assert.equal(await freePermits(), 2);
    });
  }
});

it("releases the permit of a pipe whose client leaves before the first byte", async (t) => {
  const { store, freePermits } = await leaveExpress(t, (_req, res) => new PassThrough().pipe(res));

  await store.untilAsked("settle", 2);
  assert.equal(await freePermits(), 2);
});

describe("a handler in Express that fails while its client stays", () => {
  const failures: Record<string, Handler> = {
    "throws after its first write": (_req, res) => {
      res.write("1");
      throw new Error("upstream failed");
    },
    "destroys its response": (_req, res) => res.destroy(),
  };
  for (const [name, handler] of Object.entries(failures)) {
    it(`releases its permit if it ${name}`, async (t) => {
      const { store, guards, freePermits } = createLimit();
      const app = express().set("env", "test").use(rateLimit(guards[0]!)).use(handler);
      const server = await listen(app);
      t.onTestFinished(server.close);

      await assert.rejects(fetch(server.url).then((response) => response.text()));

      await store.untilAsked("settle", 1);
      assert.equal(await freePermits(), 2);
    });
  }
});

it("Fastify's plugin sees the end of an async handler that returns nothing", async (t) => {
  const { store, guards, freePermits } = createLimit();
  const gate = createGate();
  const closed = Promise.withResolvers<unknown>();
  const app = Fastify();
  await app.register(rateLimitPlugin(guards[0]!));
  app.get("/", async (_request, reply) => {
    closed.resolve(once(reply.raw, "close"));
    await gate.answer();
    reply.code(204);
  });
  const client = request(await app.listen({ host: "127.0.0.1", port: 0 })).on("error", () => {});
  t.onTestFinished(() => app.close());

  client.end();
  await gate.untilBegun(1);
  client.destroy();
  await closed.promise;
  assert.equal(await freePermits(), 1);

  gate.open(0);
  await store.untilAsked("settle", 1);
});

it("sees the end of a handler behind a middleware that keeps end() to itself", async (t) => {
  const { store, freePermits, res } = await leaveExpress(t, (_req, res) => {
    res.end = () => res;
    res.on("close", () => {});
  });
  assert.equal(await freePermits(), 0);

  res.end();
  await store.untilAsked("settle", 2);
});

it("holds the permit of a cancelled HTTP/2 request until Fastify's handler returns a stream", async (t) => {
  const { store, guards, freePermits } = createLimit();
  const gate = createGate();
  const closed = Promise.withResolvers<unknown>();
  const app = Fastify({ http2: true });
  app.get("/", { onRequest: rateLimitHook(guards[0]!) as never }, async (_request, reply) => {
    closed.resolve(once(reply.raw, "close"));
    await gate.answer();
    return Readable.from(["report"]);
  });
  const session = connect(await app.listen({ host: "127.0.0.1", port: 0 }));
  t.onTestFinished(async () => {
    session.destroy();
    await app.close();
  });

  const stream = session.request({ ":path": "/" });
  await gate.untilBegun(1);
  stream.destroy();
  await closed.promise;
  assert.equal(await freePermits(), 1);
  assert.equal(store.count("settle"), 0);

  gate.open(0);
  await store.untilAsked("settle", 1);
});

it("releases the permit of a HEAD request under HTTP/2 whose stream never ends its response", async (t) => {
  const { store, guards } = createLimit();
  const app = Fastify({ http2: true });
  app.get("/", { onRequest: rateLimitHook(guards[0]!) as never }, (request, reply) => {
    reply.hijack().raw.writeHead(200, { "content-type": "text/event-stream" });
    request.raw.on("close", () => {});
  });
  const session = connect(await app.listen({ host: "127.0.0.1", port: 0 }));
  t.onTestFinished(() => app.close());

  await once(session.request({ ":path": "/", ":method": "HEAD" }), "response");
  session.destroy();
  await store.untilAsked("settle", 1);
});
