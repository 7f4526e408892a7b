// Decides the requests of a NestJS application, on Express or Fastify, and turns denials into exceptions. nest.ts
// connects this to Nest's injection. `Guard` is the logic that all our middlewares share, and no guard of Nest.

import {
  type ArgumentsHost,
  type CanActivate,
  Catch,
  type ExecutionContext,
  HttpException,
} from "@nestjs/common";
import { Reflector } from "@nestjs/core";
import type { Decision } from "../decisions/decision.ts";
import { denialProblem } from "../decisions/problem-details.ts";
import { reportOnce } from "../runtime/misuse.ts";
import { emitWarning } from "../runtime/warnings.ts";
import type { Framework } from "./core/framework.ts";
import { Guard } from "./core/guard.ts";
import { PROCEED } from "./core/guard-result.ts";
import { type CommonOptions, HEADER_OPTIONS, type HeaderOptions } from "./core/options/options.ts";
import type { RefundWhen } from "./core/options/refund-when.ts";
import { createRoutes, type Defaults } from "./core/options/route-options.ts";
import { denialPage, PAGE_HEADERS, wantsPage } from "./core/response/denial-page.ts";
import { lastDecision } from "./core/visit.ts";
import { EXPRESS } from "./express-framework.ts";
import { FASTIFY } from "./fastify-framework.ts";
import { type Controllers, ROUTE_OPTIONS } from "./nest-controllers.ts";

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

export function platformOf(request: object): Framework<PlatformObject, PlatformObject> {
  return "routeOptions" in request ? FASTIFY : EXPRESS;
}

const NEST: Framework<object, unknown> = {
  extraOptions: HEADER_OPTIONS,
  clientIp: (request) => platformOf(request).clientIp(request),
  exchange: (request, response) => platformOf(request).exchange(request, response),
  publish: (request, ...rest) => platformOf(request).publish!(request, ...rest),
};

/** Creates the check of all routes. It applies the module's options or those of a route's `@RateLimit()`. */
export function createRouteChecks(defaults: ModuleOptions, controllers: Controllers): CanActivate {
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

/** The denial of a browser's request. Nest would render it as JSON, so PageFilter answers it with HTML. */
class PageException extends HttpException {}

export class PageFilter {
  catch(exception: PageException, host: ArgumentsHost): void {
    const [request, response] = host.getArgs();
    response.header("Content-Type", PAGE_HEADERS["Content-Type"]);
    response.status(exception.getStatus()).send(denialPage(lastDecision(request)!));
  }
}
Catch(PageException)(PageFilter);
