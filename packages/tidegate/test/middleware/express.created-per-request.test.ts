// An application that creates its middleware and limiter inside a handler limits nothing, since each request starts
// with a full limit. The middleware warns if three identical requests in a row each run through one that was created
// just then. Applications that create middlewares late, but keep them, must get no warning.

import assert from "node:assert/strict";
import express, { type RequestHandler } from "express";
import type { Warning } from "tidegate";
import { rateLimit } from "tidegate/express";
import { describe, it } from "vitest";
import { answerError } from "./express-adapter.ts";
import { createTestLimiter, serve } from "./express-setup.ts";

type Warn = (warning: Warning) => void;

const createMiddleware = (onWarning: Warn) =>
  rateLimit({ limiter: createTestLimiter(), policy: "login", key: () => "k", onWarning });

const createMiddlewares = (count: number, onWarning: Warn) =>
  Array.from({ length: count }, () => createMiddleware(onWarning));

/** Serves an application that begins with this handler, and collects the warnings that are passed to `onWarning`. */
async function serveWith(createHandler: (onWarning: Warn) => RequestHandler) {
  const warnings: Warning[] = [];
  const application = express();
  application.use(createHandler((warning) => warnings.push(warning)));
  application.use((_req, res) => void res.send("ok"));
  application.use(answerError);
  return { url: await serve(application), warnings };
}

describe("rateLimit created per request", () => {
  it("warns once if several identical requests each get a new middleware", async () => {
    const { url, warnings } = await serveWith((onWarning) => (req, res, next) => {
      createMiddleware(onWarning)(req, res, next);
    });

    for (let count = 0; count < 6; count += 1) assert.equal((await fetch(url)).status, 200);

    assert.deepEqual(
      warnings.map(({ code }) => code),
      ["TIDEGATE_CREATED_PER_REQUEST"],
    );
    assert.match(warnings[0]!.message, /once, when the application starts/);
  });

  it("warns if a router is built per request", async () => {
    const { url, warnings } = await serveWith((onWarning) => (req, res, next) => {
      const router = express.Router();
      router.use(createMiddleware(onWarning));
      router(req, res, next);
    });

    for (let count = 0; count < 3; count += 1) await fetch(url);

    assert.equal(warnings.length, 1);
  });

  it("does not warn about middlewares that are created on first use", async () => {
    let kept: RequestHandler[] | undefined;
    const { url, warnings } = await serveWith((onWarning) => {
      const runKept = (index: number): RequestHandler => {
        return (req, res, next) => {
          kept ??= createMiddlewares(4, onWarning);
          kept[index]!(req, res, next);
        };
      };
      const router = express.Router();
      for (const index of [0, 1, 2, 3]) router.use(runKept(index));
      return router;
    });

    for (let count = 0; count < 6; count += 1) await fetch(url);

    assert.deepEqual(warnings, []);
  });

  it("does not warn about several middlewares that are created together and used at once", async () => {
    let kept: RequestHandler[] | undefined;
    const { url, warnings } = await serveWith((onWarning) => (req, res, next) => {
      kept ??= createMiddlewares(4, onWarning);
      const [continuing, ...others] = kept;
      for (const other of others) other(req, res, () => {});
      continuing!(req, res, next);
    });

    await fetch(url);

    assert.deepEqual(warnings, []);
  });

  it("does not warn about a pool of middlewares that is created at startup", async () => {
    let turn = 0;
    const { url, warnings } = await serveWith((onWarning) => {
      const pool = createMiddlewares(5, onWarning);
      return (req, res, next) => {
        pool[turn]!(req, res, next);
        turn += 1;
      };
    });

    for (let count = 0; count < 5; count += 1) await fetch(url);

    assert.deepEqual(warnings, []);
  });

  it("does not warn about one middleware per tenant, even if many start at once", async () => {
    const byTenant = new Map<string, RequestHandler>();
    const { url, warnings } = await serveWith((onWarning) => (req, res, next) => {
      const tenant = req.get("x-tenant") ?? "";
      const middleware = byTenant.get(tenant) ?? createMiddleware(onWarning);
      byTenant.set(tenant, middleware);
      middleware(req, res, next);
    });

    for (let count = 0; count < 50; count += 1) {
      await fetch(url, { headers: { "x-tenant": `tenant-${count}` } });
    }

    assert.equal(byTenant.size, 50);
    assert.deepEqual(warnings, []);
  });

  it("does not warn about a middleware that is replaced now and then, and used in between", async () => {
    let middleware: RequestHandler | undefined;
    const { url, warnings } = await serveWith((onWarning) => (req, res, next) => {
      middleware ??= createMiddleware(onWarning);
      middleware(req, res, next);
    });

    for (let count = 0; count < 8; count += 1) {
      // Each middleware serves two requests.
      if (count % 2 === 0) middleware = undefined;
      await fetch(url);
    }

    assert.deepEqual(warnings, []);
  });

  it("does not warn about middlewares that a test calls directly", () => {
    const warnings: Warning[] = [];
    for (let count = 0; count < 5; count += 1) {
      const middleware = createMiddleware((warning) => warnings.push(warning));
      const mockRequest = { headers: {}, method: "GET", url: "/" } as never;
      middleware(mockRequest, { headersSent: true } as never, () => {});
    }

    assert.deepEqual(warnings, []);
  });
});
