// "tidegate/nest": a module, a guard and a decorator for NestJS, on Express or Fastify.
//
// The module builds one provider, ROUTE_CHECKS, which decides the requests of all routes (nest-routes.ts).
// RateLimitGuard, a guard in the sense of Nest, only forwards to it.
//
// Node runs this file without a compiler, so decorators are applied by plain calls.

import {
  type CanActivate,
  type CustomDecorator,
  type DynamicModule,
  type ExecutionContext,
  type FactoryProvider,
  Inject,
  type ModuleMetadata,
  type Provider,
  SetMetadata,
} from "@nestjs/common";
import { APP_GUARD, ApplicationConfig, ModulesContainer } from "@nestjs/core";
import { validateFlag, validateOptions } from "../options/options.ts";
import { emitWarning } from "../runtime/warnings.ts";
import type { RouteOverride } from "./core/options/route-options.ts";
import { findControllers, ROUTE_OPTIONS, reportMissingGuards } from "./nest-controllers.ts";
import {
  createRouteChecks,
  type ModuleOptions,
  PageFilter,
  platformOf,
  type RateLimitOptions,
} from "./nest-routes.ts";

export type { KeyFunction } from "./core/options/options.ts";
export type { Defaults, RouteOverride } from "./core/options/route-options.ts";
export type { ModuleOptions, RateLimitOptions } from "./nest-routes.ts";

/** Option of `forRoot()` and `forRootAsync()`. */
export interface GuardPlacement {
  /**
   * Default true: the guard runs for all routes, before the guards of their controllers. False: only routes with
   * `@UseGuards(Auth, RateLimitGuard)` are limited, and the start warns about `@RateLimit()` on any other route.
   */
  readonly globalGuard?: boolean;
}

/** The injection token of the provider that decides the requests. */
const ROUTE_CHECKS = "tidegate:limits";

/**
 * Replaces options of the module for a controller or a method; false exempts it. A method's decorator is used instead
 * of its controller's. The options are checked when the application starts.
 * @example
 * ```ts
 * class LoginController { @RateLimit({ policy: "login" }) logIn() {} }
 * ```
 */
export function RateLimit<Name extends string = string>(
  options: RouteOverride<RateLimitOptions<Name>>,
): CustomDecorator {
  return SetMetadata(ROUTE_OPTIONS, options);
}

/**
 * Limits HTTP requests and sets `request.rateLimit`. A denial is an HttpException with a problem document.
 * @example
 * ```ts
 * class OrdersController { @UseGuards(RateLimitGuard) list() {} }
 * ```
 */
export class RateLimitGuard implements CanActivate {
  readonly #routeChecks: CanActivate;

  /** Nest creates the guard, if the application imports RateLimitModule. */
  constructor(limits: CanActivate) {
    this.#routeChecks = limits;
  }

  async canActivate(context: ExecutionContext): Promise<boolean> {
    return (await this.#routeChecks.canActivate(context)) === true;
  }
}
Inject(ROUTE_CHECKS)(RateLimitGuard, undefined, 0);

/** Import it once, in the root module. It does not close the limiter. */
// biome-ignore lint/complexity/noStaticOnlyClass: Nest identifies modules by class.
export class RateLimitModule {
  /**
   * Invalid options end the start of the application with INVALID_OPTION or UNKNOWN_POLICY.
   * @example
   * const imports = [RateLimitModule.forRoot({ limiter, policy: "api" })];
   */
  static forRoot<Name extends string>(
    options: ModuleOptions<Name> & GuardPlacement,
  ): DynamicModule {
    const { globalGuard = true, ...defaults } = { ...options };
    return RateLimitModule.forRootAsync({ globalGuard, useFactory: () => defaults });
  }

  /**
   * Like `forRoot`, with options from other providers.
   * @example
   * const useFactory = (limiter: Limiter) => ({ limiter, policy: "api" });
   * const imports = [RateLimitModule.forRootAsync({ inject: ["LIMITER"], useFactory })];
   */
  static forRootAsync(
    options: Pick<FactoryProvider<ModuleOptions>, "useFactory" | "inject"> &
      Pick<ModuleMetadata, "imports"> &
      GuardPlacement,
  ): DynamicModule {
    validateOptions("forRootAsync", options, ["imports", "inject", "useFactory", "globalGuard"]);
    const { imports = [], inject = [], useFactory, globalGuard = true } = options;

    const providers: Provider[] = [
      provideRouteChecks({ inject, useFactory, globalGuard }),
      RateLimitGuard,
    ];
    if (validateFlag("globalGuard", globalGuard)) {
      providers.push({ provide: APP_GUARD, useExisting: RateLimitGuard });
    }
    return {
      module: RateLimitModule,
      global: true,
      imports,
      providers,
      exports: [ROUTE_CHECKS, RateLimitGuard],
    };
  }
}

/**
 * Returns the default key: the client's IPv4 address, or the prefix of its IPv6 address. A key function can use it for
 * anonymous callers. It follows the proxy setting of Express or Fastify if that names proxies.
 * @throws TidegateError INVALID_REQUEST, field "key", if there is no usable address.
 * @example
 * // A global guard would run before the user is known. Write `@UseGuards(Auth, RateLimitGuard)` on the routes.
 * RateLimitModule.forRoot({
 *   limiter,
 *   policy: "api",
 *   globalGuard: false,
 *   key: (request) => request.user?.id ?? clientIp(request),
 * });
 */
export function clientIp(request: object): string {
  return platformOf(request).clientIp(request);
}

/** Nest takes a guard as a class or as an instance. */
function isRateLimitGuard(guard: unknown): boolean {
  const instance = typeof guard === "function" ? guard.prototype : guard;
  return guard === RateLimitGuard || instance instanceof RateLimitGuard;
}

type FactorySettings = Required<
  Pick<FactoryProvider<ModuleOptions>, "useFactory" | "inject"> & GuardPlacement
>;

/** Defines the provider ROUTE_CHECKS. The application's `useFactory` returns the module's options. */
function provideRouteChecks({ inject, useFactory, globalGuard }: FactorySettings): FactoryProvider {
  async function create(
    modules: ModulesContainer,
    config: ApplicationConfig,
    ...injected: unknown[]
  ) {
    // Nest tries the first filter last. As an APP_FILTER, this one would hide those of the application.
    config.addGlobalFilter(new PageFilter());

    const defaults = await useFactory(...injected);
    const controllers = findControllers(modules);

    // Only at bootstrap has the application added its own global guards, which may include ours.
    function onApplicationBootstrap(): void {
      if (globalGuard || config.getGlobalGuards().some(isRateLimitGuard)) return;
      reportMissingGuards(controllers, isRateLimitGuard, defaults.onWarning ?? emitWarning);
    }
    return { ...createRouteChecks(defaults, controllers), onApplicationBootstrap };
  }

  return {
    provide: ROUTE_CHECKS,
    inject: [ModulesContainer, ApplicationConfig, ...inject],
    useFactory: create,
  };
}
