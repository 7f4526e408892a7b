// "tidegate/nest": a module, a guard and a decorator for NestJS, on Express or Fastify.
//
// The module builds one provider, ROUTE_CHECKS, which decides the requests of all routes. RateLimitGuard, a guard in
// the sense of Nest, only forwards to it.
//
// Node runs this file without a compiler, so decorators are applied by plain calls.

import {
  type ArgumentsHost,
  type CanActivate,
  Catch,
  type CustomDecorator,
  type DynamicModule,
  type ExecutionContext,
  type FactoryProvider,
  HttpException,
  Inject,
  type ModuleMetadata,
  type Provider,
  SetMetadata,
} from "@nestjs/common";
import { APP_GUARD, ApplicationConfig, ModulesContainer, Reflector } from "@nestjs/core";
import type { Decision } from "../decisions/decision.ts";
import { validateFlag, validateOptions } from "../options/options.ts";
import { emitWarning } from "../runtime/warnings.ts";
import type { Framework } from "./core/framework.ts";
import { Guard } from "./core/guard.ts";
import { PROCEED } from "./core/guard-result.ts";
import { reportOnce } from "./core/misuse.ts";
import { type CommonOptions, HEADER_OPTIONS, type HeaderOptions } from "./core/options/options.ts";
import type { RefundWhen } from "./core/options/refund-when.ts";
import { createRoutes, type Defaults, type RouteOverride } from "./core/options/route-options.ts";
import { denialPage, PAGE_HEADERS, wantsPage } from "./core/response/denial-page.ts";
import { denialProblem } from "./core/response/problem-details.ts";
import { lastDecision } from "./core/visit.ts";
import { EXPRESS } from "./express-framework.ts";
import { FASTIFY } from "./fastify-framework.ts";
import {
  type Controllers,
  findControllers,
  ROUTE_OPTIONS,
  reportMissingGuards,
} from "./nest-controllers.ts";

export type { KeyFunction } from "./core/options/options.ts";
export type { Defaults, RouteOverride } from "./core/options/route-options.ts";

/** A request or response of Express or Fastify. Annotate the parameter with the type of your platform. */
// biome-ignore lint/suspicious/noExplicitAny: Nest's own getRequest() has this type too.
type PlatformObject = any;

/** Options of the module and of `@RateLimit()`. */
export interface RateLimitOptions<Name extends string = string>
  extends CommonOptions<PlatformObject, Name>,
    HeaderOptions {
  /** Called for a denied request. Throw an HttpException to replace the 429 or 503, or return `next()` to proceed. */
  readonly onDenied?: (request: PlatformObject, decision: Decision, next: () => symbol) => unknown;
  /** Called once, when the response has been sent or its connection has closed. Return true to refund the request. */
  readonly refundWhen?: RefundWhen<
    (request: PlatformObject, response: PlatformObject) => boolean,
    Name
  >;
}

/** Without `policy`, only routes that name one in `@RateLimit()` are limited. */
export type ModuleOptions<Name extends string = string> = Defaults<RateLimitOptions<Name>>;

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

/** The denial of a browser's request. Nest would render it as JSON, so PageFilter answers it with HTML. */
class PageException extends HttpException {}

class PageFilter {
  catch(exception: PageException, host: ArgumentsHost): void {
    const [request, response] = host.getArgs();
    response.header("Content-Type", PAGE_HEADERS["Content-Type"]);
    response.status(exception.getStatus()).send(denialPage(lastDecision(request)!));
  }
}
Catch(PageException)(PageFilter);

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
 * anonymous callers. It reads `request.ip`, and so follows the proxy setting of Express or Fastify.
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

function platformOf(request: object): Framework<PlatformObject, PlatformObject> {
  return "routeOptions" in request ? FASTIFY : EXPRESS;
}

const NEST: Framework<object, unknown> = {
  extraOptions: HEADER_OPTIONS,
  clientIp,
  exchange: (request, response) => platformOf(request).exchange(request, response),
  publish: (request, ...rest) => platformOf(request).publish!(request, ...rest),
};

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

/** Creates the object behind ROUTE_CHECKS. It applies the module's options or those of a route's `@RateLimit()`. */
function createRouteChecks(defaults: ModuleOptions, controllers: Controllers): CanActivate {
  const checkFor = createRoutes(defaults, createRouteCheck);
  const reflector = new Reflector();

  // Create the check of each decorator now, so that mistakes in its options show at start.
  for (const { controller, methods } of controllers) {
    for (const target of [controller, ...methods]) checkFor(reflector.get(ROUTE_OPTIONS, target));
  }

  return {
    canActivate(context) {
      const targets = [context.getHandler(), context.getClass()];
      const check = checkFor(reflector.getAllAndOverride(ROUTE_OPTIONS, targets));
      return check?.(context) ?? true;
    },
  };
}

function createRouteCheck(
  options: RateLimitOptions,
): (context: ExecutionContext) => Promise<boolean> {
  const coreGuard = new Guard(NEST, options);

  return async (context) => {
    const type = context.getType();
    if (type !== "http") {
      const message =
        `RateLimitGuard limits only HTTP routes, so handlers of the type "${type}" are not limited. Limit them with ` +
        "the middleware of their server, such as tidegate/socket.io, and mark them with @RateLimit(false).";
      reportOnce(options.onWarning ?? emitWarning, "TIDEGATE_NOT_HTTP", message, type);
      return true;
    }

    const [request, response] = context.getArgs();
    const result = await coreGuard.decide(request, response);
    if (result === "proceed") return true;
    if (result === "gone") return false;

    const choice = await options.onDenied?.(request, result, () => PROCEED);
    if (choice === PROCEED) return true;
    throw denialException(result, request.headers?.accept);
  };
}

/** The exception gets no Content-Type, because an exception filter of the application may replace the body. */
function denialException(decision: Decision, accept: string | undefined): HttpException {
  const problem = denialProblem(decision);
  const Exception = wantsPage(accept) ? PageException : HttpException;
  const exception = new Exception(problem, problem.status);
  exception.message = problem.detail;
  return exception;
}
