// A drop-in store plugs Tidegate into another rate limiter, its host. These tests install older versions of each host
// from npm, and run the same contracts as for the current ones. `hostContract` takes a function that starts an
// application with a given limit, and returns its URL. old-application.test.ts has the versions of @nestjs/throttler
// that are rejected.

import assert from "node:assert/strict";
import express from "express";
import type { FastifyInstance } from "fastify";
import { memoryStore } from "tidegate";
import { betterAuthStorage, expressRateLimitStore, nestThrottlerStorage } from "tidegate/drop-in";
import { describe, test } from "vitest";
import { listen } from "../../../packages/tidegate/test/middleware/adapter.ts";
import { createController } from "../../../packages/tidegate/test/middleware/nest-application.ts";
import {
  expressContract,
  fastifyContract,
  HOUR_MS,
  hostContract,
  userOf,
} from "../../behaviour/integration/drop-in-contract.ts";
import { install, installForSuite } from "./install.ts";

for (const version of ["6.11.2", "7.5.1"]) {
  describe(`express-rate-limit ${version}`, { tags: "release" }, () => {
    const load = installForSuite(`express-rate-limit@${version}`);
    expressContract({ rateLimit: (options) => load("express-rate-limit").rateLimit(options) });
  });
}

test("express-rate-limit 5 rejects the store at the start", { tags: "release" }, () => {
  const rateLimit = install("express-rate-limit@5.5.1").require("express-rate-limit");
  const store = expressRateLimitStore({ store: memoryStore() });
  assert.throws(() => rateLimit({ store }), /The store is not valid/);
});

for (const { version, fastify } of [
  { version: "8.1.1", fastify: "4.29.1" },
  { version: "9.1.0", fastify: "4.29.1" },
  { version: "10.0.1", fastify: "5.12.10" },
  { version: "10.3.0", fastify: "5.12.10" },
]) {
  describe(`@fastify/rate-limit ${version}`, { tags: "release" }, () => {
    const load = installForSuite(`@fastify/rate-limit@${version}`, `fastify@${fastify}`);
    const createApp = (options: object) => load("fastify")(options);
    const plugin = async (app: FastifyInstance, options: object) => {
      await app.register(load("@fastify/rate-limit"), options);
    };
    // Otherwise Fastify would limit only the routes inside this plugin.
    Object.assign(plugin, { [Symbol.for("skip-override")]: true });

    const hasWindowFunctions = version.startsWith("10.");
    fastifyContract(createApp as never, plugin as never, hasWindowFunctions);
  });
}

for (const version of ["6.0.0", "6.8.0"]) {
  describe(`@nestjs/throttler ${version}`, { tags: "release" }, () => {
    const nest = ["common", "core", "platform-express"].map((name) => `@nestjs/${name}@10.4.22`);
    const load = installForSuite(`@nestjs/throttler@${version}`, ...nest);
    hostContract(async (t, options, limit) => {
      const { ThrottlerGuard, ThrottlerModule } = load("@nestjs/throttler");
      const { APP_GUARD, NestFactory } = load("@nestjs/core");
      const throttlers = [{ ttl: HOUR_MS, limit, getTracker: userOf }];
      const root = {
        module: class Root {},
        imports: [ThrottlerModule.forRoot({ throttlers, storage: nestThrottlerStorage(options) })],
        controllers: [createController({ orders: [] })],
        providers: [{ provide: APP_GUARD, useClass: ThrottlerGuard }],
      };

      const app = await NestFactory.create(root, { logger: false, abortOnError: false });
      const { url, close } = await listen((await app.init()).getHttpServer());
      t.onTestFinished(() => close().then(() => app.close()));
      return `${url}/orders`;
    });
  });
}

for (const version of ["1.6.34", "1.7.0"]) {
  describe(`better-auth ${version}`, { tags: "release" }, () => {
    const load = installForSuite(`better-auth@${version}`);
    const users: string[] = [];

    /** better-auth counts by address, so each user of the contract gets one of its own. */
    function addressOf(user: string): string {
      if (!users.includes(user)) users.push(user);
      const index = users.indexOf(user);
      return `198.18.${Math.floor(index / 256)}.${index % 256}`;
    }

    hostContract(async (t, options, max) => {
      const customStorage = betterAuthStorage(options);
      const rateLimit = { enabled: true, window: HOUR_MS / 1_000, max, customStorage };
      const { handler } = load("better-auth").betterAuth({
        baseURL: "https://example.com",
        logger: { disabled: true },
        rateLimit,
      });

      // The contract expects a server that answers with Retry-After.
      const app = express().set("env", "test");
      app.use(async (req, res) => {
        const headers = { "x-forwarded-for": addressOf(userOf(req)) };
        const response = await handler(
          new Request("https://example.com/api/auth/get-session", { headers }),
        );
        res.set("retry-after", response.headers.get("x-retry-after")).sendStatus(response.status);
      });

      const { url, close } = await listen(app);
      t.onTestFinished(async () => {
        await Promise.all([close(), customStorage.close()]);
      });
      return url;
    });
  });
}
