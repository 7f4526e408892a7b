// Turns the options of `limitRequests()` into those of `rateLimit()`. No other file of the middlewares may import the
// limiter, because applications that use tidegate-client would then have it in their bundle.

import type { Limit } from "../../../algorithms/algorithms.ts";
import { slidingWindow } from "../../../algorithms/sliding-window/definition.ts";
import { registerShortForm } from "../../../calls/dashboard-handle.ts";
import { createLimiter } from "../../../create-limiter.ts";
import type { Limiter } from "../../../limiter.ts";
import { parseDuration } from "../../../options/duration.ts";
import {
  optionError,
  requireFunction,
  validateName,
  validateOptions,
  validateWord,
} from "../../../options/options.ts";
import { invalid, withoutPolicyPath } from "../../../options/problem.ts";
import { sha256 } from "../../../platform/sha256.ts";
import { hasField } from "../../../platform/untyped.ts";
import type { OnStoreFailure, PolicyOptions } from "../../../policy/policy-options.ts";
import { identityOf, type Store, unwrapStore } from "../../../ports/handles.ts";
import { isDevServer } from "../../../runtime/host.ts";
import type { Warn } from "../../../runtime/misuse.ts";
import { lastKey, setStoreOf } from "../visit.ts";
import {
  identifyCounts,
  identifyStore,
  type OpenLimit,
  registerLimit,
  rejectSharedCount,
} from "./open-limits.ts";
import { COMMON_OPTIONS } from "./settings.ts";

/** The limit of `limitRequests()`: one sliding window for each caller. */
export interface RequestLimit<Request = unknown, Second = unknown> {
  /**
   * Requests that a caller may send in one window, or a function of the request that returns them. Its second argument
   * is the response in Express, and the key in Fastify.
   */
  readonly limit: number | ((request: Request, second: Second) => number | Promise<number>);
  /** A duration such as "60s" or "15m". A bare number is rejected. */
  readonly window: string;
  /** Shares the counts between processes, as redisStore() does. It needs a `name`. Default: memory of its own. */
  readonly store?: Store | undefined;
  /**
   * The name of the policy, such as "login". Limits with the same store, name and window share their counts, so
   * they must have the same `limit`: an equal number, or the very same function.
   * Default: a name such as "100-per-1m", for the headers.
   */
  readonly name?: string;
  /**
   * How processes share the counts in a `store`. The default, "central", is exact, and asks the store about each
   * request. Under "hybrid", a process decides most requests in memory, and reports them later. A caller can then get
   * half more than the limit in one window, and a quarter more in the long run. It may be denied once less than a
   * quarter is left.
   */
  readonly coordination?: "central" | "hybrid" | undefined;
  /** How long a request waits for a silent `store`, "1ms" to "1s". Default: "250ms", or "500ms" under "hybrid". */
  readonly timeout?: string | number | undefined;
  /** The decision if a shared `store` does not answer in time. Default "local": each process counts alone. */
  readonly onStoreFailure?: OnStoreFailure | undefined;
  /** Maximum size of the counts in memory, as in createLimiter(). Default: 128 MiB, or less with a small heap. */
  readonly maxBytes?: number | undefined;
}

/** Options of `limitRequests()`: a limit in place of `limiter`, `policy` and `plan`, and all other `Options`. */
export type ShortForm<Options, Second = undefined> = RequestLimit<
  Options extends { readonly skip?: (request: infer Request) => unknown } ? Request : never,
  Second
> &
  Omit<Options, "limiter" | "policy" | "plan">;

/** Returns the second argument of the function `limit`. */
type SecondArgument = (request: never) => unknown;

/** The properties that the result of `limitRequests()` has, besides being a middleware. */
export interface OwnLimiter<Request> {
  /** The limiter behind this limit. Use it to reset a key, to join the dashboard, or to close it. */
  readonly limiter: Limiter;
  /** The name of the limiter's only policy: the option `name`, or else a name such as "100-per-1m". */
  readonly policy: string;
  /**
   * Returns the key under which this limit has checked a request, even if other limits have checked it too.
   * Undefined if it has skipped the request, or has not run yet.
   */
  keyOf(request: Request): string | undefined;
}

/** The limit of any framework. */
export type AnyLimit = RequestLimit<never, never>;

type AnyShortForm = AnyLimit & { readonly limits?: unknown; readonly onWarning?: Warn };

const LIMIT_OPTIONS = [
  "limit",
  "window",
  "store",
  "name",
  "coordination",
  "timeout",
  "onStoreFailure",
  "maxBytes",
];
const LONG_FORM_OPTIONS = ["limiter", "policy", "plan"];

/**
 * Creates a limiter with one policy, and returns the options of a middleware that uses it.
 * @param extraOptions names of the options that the framework has besides the common ones.
 * @throws TidegateError INVALID_OPTION with the option's name.
 */
export function toLongForm<Options extends AnyShortForm>(
  options: Options,
  extraOptions: readonly string[],
  secondArgument?: SecondArgument,
): Omit<Options, keyof RequestLimit> & { limiter: Limiter; policy: string } {
  validateShortForm(options, extraOptions);
  const { limit, window, store, name, coordination, timeout, onStoreFailure, maxBytes, ...rest } =
    options;
  const { definition, openLimit } = defineLimit(options);
  const { policy } = openLimit;

  const singleton = store && nameForDevServer(policy, store);

  // The short form has no option `telemetry`, so the limiter's warnings, as about a failed store, go to `onWarning`.
  const { onWarning } = options;
  const telemetry = onWarning && { onWarning };
  const policies = { [policy]: definition };
  const limiter = withoutPolicyPath(() =>
    createLimiter<string>({ singleton, store, maxBytes, telemetry, policies }),
  );
  setStoreOf(limiter, identifyCounts(store));
  registerLimit(limiter, openLimit);

  return { ...rest, ...chooseLimits(options, secondArgument), limiter, policy };
}

/**
 * Adds a further limit to a limiter from toLongForm(), as for one route. Returns the options that select it.
 * @param options those of toLongForm(), with the `limit`, `window` and `name` of the new limit.
 */
export function addLimit(
  limiter: Limiter,
  options: AnyLimit,
  secondArgument?: SecondArgument,
): { readonly policy: string; readonly limits?: LimitsOfRequest } {
  const { definition, openLimit } = defineLimit(options);
  limiter.setPolicy(openLimit.policy, definition);
  registerLimit(limiter, openLimit);
  return { policy: openLimit.policy, ...chooseLimits(options, secondArgument) };
}

/** @throws TidegateError INVALID_OPTION if the limit is invalid, or would share the count of another. */
function defineLimit(options: AnyShortForm): { definition: PolicyOptions; openLimit: OpenLimit } {
  const { limit, window, store, name, coordination, timeout, onStoreFailure } = options;
  const isFunction = typeof limit === "function";
  // With a function, each request brings its own limit, and that of the policy is only a placeholder.
  const limits = [slidingWindow({ limit: isFunction ? 1 : limit, window })];

  const openLimit = {
    store: identifyStore(store),
    policy: name ?? `${isFunction ? "requests" : limit}-per-${window.replace(/\W/g, "_")}`,
    windowMs: parseDuration("window", window),
    size: limit,
  };
  rejectSharedCount(openLimit, options.onWarning);
  return {
    openLimit,
    definition: { limits, coordination, timeout, onStoreFailure } as PolicyOptions,
  };
}

type LimitsOfRequest = (request: object) => Promise<readonly Limit[]>;

/** Turns a function `limit` into the option `limits`. */
function chooseLimits(
  { limit, window }: AnyLimit,
  secondArgument: SecondArgument | undefined,
): { readonly limits?: LimitsOfRequest } {
  if (typeof limit !== "function") return {};

  return {
    async limits(request) {
      const second = limit.length > 1 ? await secondArgument?.(request as never) : undefined;
      return [slidingWindow({ limit: await limit(request as never, second as never), window })];
    },
  };
}

/**
 * A dev server runs limitRequests() again after each edit, which would open one more connection each time. So there, a
 * limit is a singleton. But tests that create a new application each make the same calls, and must not share a count.
 * We therefore reuse only the limiter of a server with the same URL and prefix, where the count is shared anyway.
 */
function nameForDevServer(policy: string, store: Store): string | undefined {
  if (!isDevServer() || !unwrapStore(store).isShared) return undefined;

  const identity = identityOf(store);
  const { url, config } = JSON.parse(identity);
  const opensConnection = url !== undefined || config !== undefined;
  // Warnings show the name, and a URL may have a password.
  return opensConnection ? `limitRequests:${policy}:${sha256(identity).slice(0, 8)}` : undefined;
}

/** Adds the limiter and the policy from toLongForm() to the middleware that was made with them. */
export function withOwnLimiter<Middleware extends object>(
  middleware: Middleware,
  { limiter, policy }: { limiter: Limiter; policy: string },
): Middleware & OwnLimiter<object> {
  registerShortForm(limiter, policy);

  const keyOf = (request: object) => lastKey(request, limiter, policy);
  return Object.assign(middleware, { limiter, policy, keyOf });
}

function validateShortForm(options: AnyShortForm, extraOptions: readonly string[]): void {
  const longFormOption = LONG_FORM_OPTIONS.find((field) => hasField(options, field));
  if (longFormOption !== undefined) {
    throw invalid({
      path: [longFormOption],
      wrong: "is not an option of limitRequests(), which has one limit of its own",
      remedy: "for policies and plans, pass a createLimiter() to rateLimit() or withRateLimit()",
    });
  }

  const commonOptions = COMMON_OPTIONS.filter((field) => !LONG_FORM_OPTIONS.includes(field));
  validateOptions("limitRequests", options, [...LIMIT_OPTIONS, ...commonOptions, ...extraOptions]);
  if (options.onWarning !== undefined) requireFunction("onWarning", options.onWarning);

  if (Array.isArray(options.limits)) {
    throw invalid({
      path: ["limits"],
      wrong:
        "must be a function of the request, because a list would always replace limit and window",
      remedy:
        "for several limits at once, pass a createLimiter() to rateLimit() or withRateLimit()",
    });
  }

  if (typeof options.limit === "function" && options.limits !== undefined) {
    throw invalid({ path: ["limits"], wrong: "must be left out if limit is a function" });
  }

  if (options.name !== undefined) {
    validateName("name", options.name);
  } else if ("store" in options) {
    // Also for `store: undefined`: if only production has a store, the mistake must still show in development.
    const reason = "a store needs it to keep the counts of different limits apart";
    throw optionError("name", 'a name such as "login"', options.name, reason);
  }

  if (options.coordination !== undefined) validateCoordination(options);
}

/** The limiter would reject a missing store too, but its remedies need options that the short form lacks. */
function validateCoordination({ coordination, store }: AnyLimit): void {
  validateWord("coordination", coordination, ["central", "hybrid"]);
  if (store !== undefined && unwrapStore(store).isShared) return;

  throw invalid({
    path: ["coordination"],
    wrong: `"${coordination}" needs a store that processes share`,
    got: store === undefined ? "no store" : "a memory store",
    remedy: "pass a store such as redisStore(), or leave coordination out to count in memory",
  });
}
