// Middlewares that are created per request are found, and sound ways to create them late are not suspected.

import assert from "node:assert/strict";
import express, { type RequestHandler } from "express";
import type { Warning } from "tidegate";
import { rateLimit } from "tidegate/express";
import { describe, it } from "vitest";
import { answerError } from "./express-adapter.ts";
import { createTestLimiter, serve } from "./express-setup.ts";

describe("rateLimit created per request", () => {
  /** Builds an application around a middleware, and collects the warnings that it passes to `warn`. */
  function buildApplication(create: (warn: (warning: Warning) => void) => RequestHandler) {
    const warnings: Warning[] = [];
    const application = express();
    application.use(create((warning) => warnings.push(warning)));
    application.use((_req, res) => void res.send("ok"));
    application.use(answerError);
    return { application, warnings };
  }

  const createMiddleware = (onWarning: (warning: Warning) => void) =>
    rateLimit({ limiter: createTestLimiter(), policy: "login", key: () => "k", onWarning });

  it("warns once if several identical requests each get a new middleware", async () => {
    const { application, warnings } = buildApplication((onWarning) => (req, res, next) => {
      createMiddleware(onWarning)(req, res, next);
    });
    const url = await serve(application);

    for (let count = 0; count < 6; count += 1) assert.equal((await fetch(url)).status, 200);

    assert.deepEqual(
      warnings.map(({ code }) => code),
      ["TIDEGATE_CREATED_PER_REQUEST"],
    );
    assert.match(warnings[0]!.message, /once, when the application starts/);
  });

  it("warns if a router is built per request", async () => {
    const { application, warnings } = buildApplication((onWarning) => (req, res, next) => {
      const router = express.Router();
      router.use(createMiddleware(onWarning));
      router(req, res, next);
    });
    const url = await serve(application);

    for (let count = 0; count < 3; count += 1) await fetch(url);

    assert.equal(warnings.length, 1);
  });

  it("does not warn about middlewares that are created on first use", async () => {
    let kept: RequestHandler[] | undefined;
    const { application, warnings } = buildApplication((onWarning) => {
      const chain = (index: number): RequestHandler => {
        return (req, res, next) => {
          kept ??= [
            createMiddleware(onWarning),
            createMiddleware(onWarning),
            createMiddleware(onWarning),
            createMiddleware(onWarning),
          ];
          kept[index]!(req, res, next);
        };
      };
      const router = express.Router();
      for (const index of [0, 1, 2, 3]) router.use(chain(index));
      return router;
    });
    const url = await serve(application);

    for (let count = 0; count < 6; count += 1) await fetch(url);

    assert.deepEqual(warnings, []);
  });

  it("does not warn about several middlewares that are created together and used at once", async () => {
    let kept: RequestHandler[] | undefined;
    const { application, warnings } = buildApplication((onWarning) => (req, res, next) => {
      kept ??= [
        createMiddleware(onWarning),
        createMiddleware(onWarning),
        createMiddleware(onWarning),
        createMiddleware(onWarning),
      ];
      const [last, ...others] = kept;
      for (const other of others) other(req, res, () => {});
      last!(req, res, next);
    });
    const url = await serve(application);

    await fetch(url);

    assert.deepEqual(warnings, []);
  });

  it("does not warn about a pool of middlewares that is created at startup", async () => {
    let turn = 0;
    const { application, warnings } = buildApplication((onWarning) => {
      const pool = Array.from({ length: 5 }, () => createMiddleware(onWarning));
      return (req, res, next) => {
        pool[turn]!(req, res, next);
        turn += 1;
      };
    });
    const url = await serve(application);

    for (let count = 0; count < 5; count += 1) await fetch(url);

    assert.deepEqual(warnings, []);
  });

  it("does not warn about one middleware per tenant, even if many start at once", async () => {
    const byTenant = new Map<string, RequestHandler>();
    const { application, warnings } = buildApplication((onWarning) => (req, res, next) => {
      const tenant = req.get("x-tenant") ?? "";
      const middleware = byTenant.get(tenant) ?? createMiddleware(onWarning);
      byTenant.set(tenant, middleware);
      middleware(req, res, next);
    });
    const url = await serve(application);

    for (let count = 0; count < 50; count += 1) {
      await fetch(url, { headers: { "x-tenant": `tenant-${count}` } });
    }

    assert.equal(byTenant.size, 50);
    assert.deepEqual(warnings, []);
  });

  it("does not warn about a middleware that is replaced now and then, and used in between", async () => {
    let middleware: RequestHandler | undefined;
    const { application, warnings } = buildApplication((onWarning) => (req, res, next) => {
      middleware ??= createMiddleware(onWarning);
      middleware(req, res, next);
    });
    const url = await serve(application);

    for (let count = 0; count < 8; count += 1) {
      if (count % 2 === 0) middleware = undefined;
      await fetch(url);
    }

    assert.deepEqual(warnings, []);
  });

  it("does not warn about middlewares that a test calls directly", () => {
    const warnings: Warning[] = [];
    for (let count = 0; count < 5; count += 1) {
      const middleware = createMiddleware((warning) => warnings.push(warning));
      const mocked = { headers: {}, method: "GET", url: "/" } as never;
      middleware(mocked, { headersSent: true } as never, () => {});
    }

    assert.deepEqual(warnings, []);
  });
});
