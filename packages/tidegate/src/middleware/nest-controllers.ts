// Inspects the controllers of a NestJS application at its start, to find routes whose rate limit would have no effect.

import type { Type } from "@nestjs/common";
import { MetadataScanner, type ModulesContainer, Reflector } from "@nestjs/core";
import { reportOnce, type Warn } from "../runtime/misuse.ts";

/** The key of the metadata that our decorator `@RateLimit()` writes. */
export const ROUTE_OPTIONS = "tidegate:route";

/** The keys of the metadata that Nest writes for `@UseGuards()`, and for a route such as `@Get()`. */
const NEST_GUARDS = "__guards__";
const NEST_PATH = "path";

type Method = () => unknown;

/** The classes of all controllers, each with its methods. */
export type Controllers = readonly {
  readonly controller: Type;
  readonly methods: readonly Method[];
}[];

export function findControllers(modules: ModulesContainer): Controllers {
  const wrappers = [...modules.values()].flatMap(({ controllers }) => [...controllers.values()]);
  return wrappers.map(({ metatype }) => {
    const controller = metatype as Type;
    const names = new MetadataScanner().getAllMethodNames(controller.prototype);
    return { controller, methods: names.map((name) => controller.prototype[name]) };
  });
}

/**
 * For an application without a global RateLimitGuard, in which only routes with `@UseGuards(RateLimitGuard)` are
 * limited. Warns if a route has `@RateLimit()` but lacks that guard, or if no route has the guard at all.
 */
export function reportMissingGuards(
  controllers: Controllers,
  isRateLimitGuard: (guard: unknown) => boolean,
  warn: Warn,
): void {
  const reflector = new Reflector();
  const isRoute = (method: Method) => reflector.get(NEST_PATH, method) !== undefined;
  const hasGuard = (target: Type | Method) =>
    reflector.get<unknown[] | undefined>(NEST_GUARDS, target)?.some(isRateLimitGuard);

  const unguarded: string[] = [];
  let isGuardUsed = false;
  for (const { controller, methods } of controllers) {
    for (const route of methods.filter(isRoute)) {
      if (hasGuard(route) || hasGuard(controller)) {
        isGuardUsed = true;
      } else if (reflector.getAllAndOverride(ROUTE_OPTIONS, [route, controller])) {
        unguarded.push(`${controller.name}.${route.name}`);
      }
    }
  }
  if (isGuardUsed && unguarded.length === 0) return;

  warnAboutUnguarded(unguarded, warn);
}

/** @param unguarded the routes with `@RateLimit()` and no guard. An empty list means that no route has either. */
function warnAboutUnguarded(unguarded: readonly string[], warn: Warn): void {
  const problem =
    unguarded.length > 0
      ? `These routes have @RateLimit(), but no limit: ${unguarded.join(", ")}.`
      : "No route has a limit.";
  const message = `${problem} With globalGuard: false, each route or its controller needs @UseGuards(RateLimitGuard).`;
  reportOnce(warn, "TIDEGATE_GUARD_MISSING", message, problem);
}
