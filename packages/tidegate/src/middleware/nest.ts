// "tidegate/nest": a module, a guard and a decorator for NestJS, on Express or Fastify.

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
  SetMetadata,
  type Type,
} from "@nestjs/common";
import {
  APP_GUARD,
  ApplicationConfig,
  MetadataScanner,
  ModulesContainer,
  Reflector,
} from "@nestjs/core";
import type { Decision } from "../decisions/decision.ts";
import { validateFlag, validateOptions } from "../options/options.ts";
import { emitWarning } from "../runtime/warnings.ts";
import { type Framework, Guard, PROCEED } from "./core/guard.ts";
import { reportOnce, type Warn } from "./core/misuse.ts";
import { type CommonOptions, HEADER_OPTIONS, type HeaderOptions } from "./core/options/options.ts";
import type { RefundWhen } from "./core/options/refund-when.ts";
import { createRoutes, type Defaults, type RouteOverride } from "./core/options/route-options.ts";
import { denialPage, PAGE_HEADERS, wantsPage } from "./core/response/denial-page.ts";
import { denialProblem } from "./core/response/problem-details.ts";
import { lastDecision } from "./core/visit.ts";
import { EXPRESS } from "./express-framework.ts";
import { FASTIFY } from "./fastify-framework.ts";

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

const ROUTE = "tidegate:route";
const LIMITS = "tidegate:limits";

/** The keys of the metadata that Nest writes for `@UseGuards()`, and for a route such as `@Get()`. */
const NEST_GUARDS = "__guards__";
const NEST_PATH = "path";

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
  return SetMetadata(ROUTE, options);
}

/**
 * Limits HTTP requests and sets `request.rateLimit`. A denial is an HttpException with a problem document.
 * @example
 * ```ts
 * class OrdersController { @UseGuards(RateLimitGuard) list() {} }
 * ```
 */
export class RateLimitGuard implements CanActivate {
  readonly #limits: CanActivate;

  /** Nest creates the guard, if the application imports RateLimitModule. */
  constructor(limits: CanActivate) {
    this.#limits = limits;
  }

  async canActivate(context: ExecutionContext): Promise<boolean> {
    return (await this.#limits.canActivate(context)) === true;
  }
}
// Node runs this file without a compiler, so it cannot use the syntax of decorators.
Inject(LIMITS)(RateLimitGuard, undefined, 0);

/** The denial of a request for a page. */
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
    const limits: FactoryProvider = {
      provide: LIMITS,
      inject: [ModulesContainer, ApplicationConfig, ...inject],
      async useFactory(modules, config: ApplicationConfig, ...injected) {
        // Nest tries the first filter last. As an APP_FILTER, this one would hide those of the application.
        config.addGlobalFilter(new PageFilter());

        const defaults = await useFactory(...injected);
        const controllers = findControllers(modules);
        return {
          ...createLimits(defaults, controllers),
          // Only then are the application's own global guards known, which may include ours.
          onApplicationBootstrap() {
            if (globalGuard) return;
            const warn = defaults.onWarning ?? emitWarning;
            reportMissingGuards(controllers, config.getGlobalGuards(), warn);
          },
        };
      },
    };
    const guards = validateFlag("globalGuard", globalGuard)
      ? [{ provide: APP_GUARD, useExisting: RateLimitGuard }]
      : [];
    const providers = [limits, RateLimitGuard, ...guards];
    return {
      module: RateLimitModule,
      global: true,
      imports,
      providers,
      exports: [LIMITS, RateLimitGuard],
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
  options: HEADER_OPTIONS,
  clientIp,
  exchange: (request, response) => platformOf(request).exchange(request, response),
  publish: (request, ...rest) => platformOf(request).publish!(request, ...rest),
};

/** The classes of all controllers, each with its methods. */
type Controllers = readonly { readonly controller: Type; readonly methods: readonly Method[] }[];
type Method = () => unknown;

function findControllers(modules: ModulesContainer): Controllers {
  const wrappers = [...modules.values()].flatMap(({ controllers }) => [...controllers.values()]);
  return wrappers.map(({ metatype }) => {
    const controller = metatype as Type;
    const names = new MetadataScanner().getAllMethodNames(controller.prototype);
    return { controller, methods: names.map((name) => controller.prototype[name]) };
  });
}

/** With `globalGuard: false`, neither `@RateLimit()` nor the module has an effect on a route that lacks the guard. */
function reportMissingGuards(controllers: Controllers, globalGuards: unknown[], warn: Warn): void {
  if (globalGuards.some(isRateLimitGuard)) return;

  const reflector = new Reflector();
  const hasGuard = (target: Type | Method) =>
    reflector.get<unknown[] | undefined>(NEST_GUARDS, target)?.some(isRateLimitGuard);
  const unguarded: string[] = [];
  let isGuardUsed = false;
  for (const { controller, methods } of controllers) {
    const routes = methods.filter((method) => reflector.get(NEST_PATH, method) !== undefined);
    for (const route of routes) {
      if (hasGuard(route) || hasGuard(controller)) {
        isGuardUsed = true;
      } else if (reflector.getAllAndOverride(ROUTE, [route, controller])) {
        unguarded.push(`${controller.name}.${route.name}`);
      }
    }
  }
  if (isGuardUsed && unguarded.length === 0) return;

  const problem =
    unguarded.length > 0
      ? `These routes have @RateLimit(), but no limit: ${unguarded.join(", ")}.`
      : "No route has a limit.";
  const message = `${problem} With globalGuard: false, each route or its controller needs @UseGuards(RateLimitGuard).`;
  reportOnce(warn, "TIDEGATE_GUARD_MISSING", message, problem);
}

/** Nest takes a guard as a class or as an instance. */
function isRateLimitGuard(guard: unknown): boolean {
  const instance = typeof guard === "function" ? guard.prototype : guard;
  return guard === RateLimitGuard || instance instanceof RateLimitGuard;
}

function createLimits(defaults: ModuleOptions, controllers: Controllers): CanActivate {
  const limitOf = createRoutes(defaults, createLimit);
  const reflector = new Reflector();

  // Checks the options of each decorator at start.
  for (const { controller, methods } of controllers) {
    for (const target of [controller, ...methods]) limitOf(reflector.get(ROUTE, target));
  }

  return {
    canActivate(context) {
      const limit = limitOf(
        reflector.getAllAndOverride(ROUTE, [context.getHandler(), context.getClass()]),
      );
      return limit?.(context) ?? true;
    },
  };
}

function createLimit(options: RateLimitOptions): (context: ExecutionContext) => Promise<boolean> {
  const guard = new Guard(NEST, options);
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
    const verdict = await guard.decide(request, response);
    if (typeof verdict === "string") return verdict === "proceed";
    if ((await options.onDenied?.(request, verdict, () => PROCEED)) === PROCEED) return true;
    // No Content-Type: an exception filter may replace the body.
    const problem = denialProblem(verdict);
    const Exception = wantsPage(request.headers?.accept) ? PageException : HttpException;
    throw Object.assign(new Exception(problem, problem.status), { message: problem.detail });
  };
}
