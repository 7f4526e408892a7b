// RateLimitModule provides Nest's guard, and the decorator RateLimit() configures it for a controller or a route.
// createController() takes the decorators of each route, by its name, and then those of the controller. Of the policies
// of createSetup(), "api" is a bucket of 3 units, and "login" a window of 2.

import assert from "node:assert/strict";
import {
  type ArgumentsHost,
  type ExecutionContext,
  HttpException,
  type ModuleMetadata,
  UseGuards,
} from "@nestjs/common";
import { APP_FILTER, APP_GUARD } from "@nestjs/core";
import type { Response } from "express";
import type { Decision } from "tidegate";
import { RateLimit, RateLimitGuard, RateLimitModule } from "tidegate/nest";
import { describe, it, type TestContext } from "vitest";
import { listen } from "./adapter.ts";
import { createSetup, get } from "./contract-setup.ts";
import { createApplication, createController } from "./nest-application.ts";

/** More than "api" ever allows, so that the first request is already denied. */
const EXCESSIVE_COST = 4;
/** The status with which the application answers a denial by itself. */
const CUSTOM_DENIAL = 418;

describe("RateLimitModule", () => {
  /** Starts an application. The returned function requests a path and gives its decision, or {} if it has none. */
  async function start(t: TestContext, metadata: ModuleMetadata) {
    const app = await createApplication(metadata);
    const server = await listen((await app.init()).getHttpServer());
    t.onTestFinished(server.close);
    return async (path: string) => (await (await get(server, {}, path)).json()) as Decision;
  }

  it("uses the decorator of the method, or else of the controller, or else the defaults", async (t) => {
    const routes = { inherited: [], double: [RateLimit({ cost: 2 })], exempt: [RateLimit(false)] };
    const decide = await start(t, {
      imports: [RateLimitModule.forRoot({ limiter: createSetup().limiter, policy: "api" })],
      controllers: [
        createController(routes, RateLimit({ policy: "login" })),
        createController({ plain: [] }),
      ],
    });

    assert.equal((await decide("/inherited")).policy, "login");
    // This route costs 2 of the 3 units of "api", and the plain one takes the last.
    assert.equal((await decide("/double")).remaining, 1);
    assert.deepEqual(await decide("/exempt"), {});
    assert.equal((await decide("/plain")).remaining, 0);
  });

  it("takes options from a provider, and runs after another guard", async (t) => {
    const providers = [{ provide: "limiter", useValue: createSetup().limiter }];
    const authenticate = {
      canActivate: (context: ExecutionContext) =>
        Reflect.set(context.getArgByIndex(0), "user", "ada"),
    };
    const decide = await start(t, {
      imports: [
        RateLimitModule.forRootAsync({
          imports: [{ module: class Limiters {}, providers, exports: ["limiter"] }],
          inject: ["limiter"],
          useFactory: async (limiter) => ({
            limiter,
            policy: "api",
            key: (request) => request.user,
          }),
          globalGuard: false,
        }),
      ],
      controllers: [
        createController({ guarded: [UseGuards(authenticate, RateLimitGuard)], free: [] }),
      ],
    });

    assert.equal((await decide("/guarded")).key, "ada");
    assert.deepEqual(await decide("/free"), {});
  });

  describe("with globalGuard: false", () => {
    const login = RateLimit({ policy: "login" });
    const guard = UseGuards(RateLimitGuard);

    async function findWarnings(metadata: ModuleMetadata): Promise<string[]> {
      const messages: string[] = [];
      const module = RateLimitModule.forRoot({
        limiter: createSetup().limiter,
        policy: "api",
        globalGuard: false,
        onWarning: ({ code, message }) => messages.push(`${code} ${message}`),
      });
      await (await createApplication({ ...metadata, imports: [module] })).init();
      return messages;
    }

    it("names the routes that have the decorator but no guard, at start", async () => {
      const controllers = [
        createController({ logIn: [login], guarded: [login, guard], free: [] }),
        createController({ inherited: [], exempt: [RateLimit(false)] }, login),
        createController({ inGuardedController: [login] }, guard),
      ];
      assert.match(
        (await findWarnings({ controllers })).join("\n"),
        /^TIDEGATE_GUARD_MISSING .*: Routes\.logIn, Routes\.inherited\. .*UseGuards\(RateLimitGuard\)\.$/,
      );
    });

    it("warns if no route has the guard", async () => {
      const controllers = [createController({ free: [] })];
      assert.match((await findWarnings({ controllers })).join(), /No route has a limit/);
    });

    it("does not warn if the application places the guard, on routes or globally", async () => {
      const guarded = [createController({ logIn: [login, guard], free: [] })];
      assert.deepEqual(await findWarnings({ controllers: guarded }), []);

      const controllers = [createController({ logIn: [login] })];
      const providers = [{ provide: APP_GUARD, useExisting: RateLimitGuard }];
      assert.deepEqual(await findWarnings({ controllers, providers }), []);
    });
  });

  it("leaves the page of a denial to the application's exception filter", async (t) => {
    const filter = {
      catch(error: unknown, host: ArgumentsHost) {
        assert.ok(error instanceof HttpException);
        host.switchToHttp().getResponse<Response>().status(CUSTOM_DENIAL).send(error.message);
      },
    };
    const app = await createApplication({
      imports: [
        RateLimitModule.forRoot({
          limiter: createSetup().limiter,
          policy: "api",
          cost: EXCESSIVE_COST,
        }),
      ],
      controllers: [createController({ page: [] })],
      providers: [{ provide: APP_FILTER, useValue: filter }],
    });
    const server = await listen((await app.init()).getHttpServer());
    t.onTestFinished(server.close);

    assert.equal((await get(server, { accept: "text/html" }, "/page")).status, CUSTOM_DENIAL);
  });

  it("does not start if a decorator names an unknown policy", async () => {
    const imports = [RateLimitModule.forRoot({ limiter: createSetup().limiter })];
    const controllers = [createController({ login: [RateLimit({ policy: "logni" })] })];
    await assert.rejects(createApplication({ imports, controllers }), /did you mean "login"/);
  });

  it("warns that it does not limit other handlers than those of HTTP", async () => {
    const codes: string[] = [];
    const { limiter } = createSetup();
    const imports = [
      RateLimitModule.forRoot({
        limiter,
        policy: "api",
        onWarning: ({ code }) => codes.push(code),
      }),
    ];
    const guard = (await createApplication({ imports })).get(RateLimitGuard);
    // As much of an ExecutionContext as the guard reads for the handler of a microservice.
    const context = { getType: () => "rpc", getHandler: () => Object, getClass: () => Object };

    assert.equal(await guard.canActivate(context as never), true);
    assert.deepEqual(codes, ["TIDEGATE_NOT_HTTP"]);
  });
});
