// The options of all middlewares. They are checked when a middleware is created, so that mistakes show at start.

import type { Limit } from "../../../algorithms/algorithms.ts";
import type { Cost, Limiter } from "../../../limiter.ts";
import { DEFAULT_IPV6_PREFIX, validateIpv6Prefix } from "../../../options/client-ip.ts";
import { MAX_UNITS, optionError, validateOptions } from "../../../options/options.ts";
import { type FieldName, invalid, show } from "../../../options/problem.ts";
import { type TrustedProxies, validateTrustProxy } from "../../../options/trusted-proxies.ts";
import { hasField } from "../../../platform/untyped.ts";
import { MAX_LIST_REQUESTS, validateCost } from "../../../policy/request.ts";
import { emitWarning, type Warning } from "../../../runtime/warnings.ts";
import { HEADER_VERSIONS, type HeaderVersion } from "../response/rate-limit-headers.ts";
import { type ByPolicy, isTable, PER_POLICY } from "./per-policy.ts";

/** Returns the caller to count. A whole number counts as its digits. Undefined and "" are errors. */
export type KeyFunction<Request> = (
  request: Request,
) => string | number | bigint | undefined | Promise<string | number | bigint | undefined>;

/** A value, or a function of the request that returns it, also in a promise. */
export type ByRequest<Value, Arguments extends unknown[]> =
  Value | ((...of: Arguments) => Value | Promise<Value>);

/** Options of every middleware. `Name` is the union of the limiter's policy names. */
export interface CommonOptions<Request, Name extends string = string> {
  /** A limiter from createLimiter(). Create it once, at start. */
  readonly limiter: Limiter<Name>;
  /**
   * Name of a policy, a list of names, or a function that returns either. A list is decided as one: if one policy
   * denies, the others are not charged. With a list, `key`, `cost`, `plan`, `limits` and `refundWhen` must name
   * their policies. If the function returns `[]`, the request passes, as with `skip`.
   */
  readonly policy:
    | NoInfer<Name>
    | readonly NoInfer<Name>[]
    | ((request: Request) => string | readonly string[] | Promise<string | readonly string[]>);
  /**
   * The caller to count: a function, or one for each policy, as in `{ user: (req) => req.user.id }`. Default, also for
   * the policies that such an object leaves out: the client's IP address.
   */
  readonly key?: ByPolicy<string | number | bigint | undefined, Request, Name>;
  /** Units that the request costs: a number, or one for each unit. Default 1. */
  readonly cost?: Cost | ByPolicy<Cost, Request, Name>;
  /** The caller's plan. Default, also for null: the policy's own limits. */
  readonly plan?: string | null | undefined | ByPolicy<string | null | undefined, Request, Name>;
  /** The caller's limits, in place of a plan. */
  readonly limits?:
    | readonly Limit[]
    | null
    | undefined
    | ByPolicy<readonly Limit[] | null | undefined, Request, Name>;
  /** If this returns true, the request is not counted and gets no headers. */
  readonly skip?: (request: Request) => boolean | Promise<boolean>;
  /** Length of the IPv6 prefix that counts as one client, 32 to 128 bits. Default 64. */
  readonly ipv6Prefix?: number;
  /** Called once for each setting that seems to work but does not. Default: a process warning. */
  readonly onWarning?: (warning: Warning) => void;
}

/** Options of the middlewares that can send headers. */
export interface HeaderOptions {
  /** Version of RateLimit and RateLimit-Policy. Default true: the newest. False: none; a denial keeps Retry-After. */
  readonly headers?: boolean | HeaderVersion;
  /** Sends X-RateLimit-Limit, -Remaining and -Reset: in seconds from now, or as a Unix time. Default false. */
  readonly legacyHeaders?: boolean | "unix-time";
}

export const HEADER_OPTIONS = ["headers", "legacyHeaders"];

/** Option of the middlewares whose framework has no setting for the IP ranges of proxies. */
export interface ProxyOptions {
  /**
   * The proxies that append to X-Forwarded-For: their IP addresses and ranges, such as `["10.0.0.0/8"]`, or their
   * number, 0 to 16. Default 0: the header is ignored. Use a number only if every request passes all of them.
   */
  readonly trustProxy?: TrustedProxies;
}

/** The options of any middleware, as the shared code reads them. The type of `refundWhen` depends on the framework. */
export interface AnyOptions<Request> extends CommonOptions<Request>, HeaderOptions, ProxyOptions {
  readonly refundWhen?: unknown;
}

type OptionsWithoutPolicy = Omit<AnyOptions<never>, "policy">;

/** The checked options that have defaults. */
export interface MiddlewareSettings {
  /** The draft that the RateLimit headers follow; undefined if they are off. */
  readonly version: HeaderVersion | undefined;
  readonly legacyHeaders: boolean | "unix-time";
  readonly ipv6Prefix: number;
  readonly trustProxy: TrustedProxies;
  readonly warn: (warning: Warning) => void;
}

const CALLBACKS = ["skip", "onDenied", "onWarning"];
/** The callbacks that only some frameworks have. */
const EXTRA_CALLBACKS = ["onError", "ip"];
export const COMMON_OPTIONS = ["limiter", "policy", ...PER_POLICY, "ipv6Prefix", ...CALLBACKS];

/**
 * Checks all options but `policy`.
 * @param extraOptions names of the options that the framework has besides the common ones.
 * @throws TidegateError INVALID_OPTION with the option's name, or UNKNOWN_POLICY.
 */
export function validateSettings(
  options: OptionsWithoutPolicy,
  extraOptions: readonly string[],
): MiddlewareSettings {
  rejectShortForm(options);
  validateOptions("rateLimit", options, [...COMMON_OPTIONS, ...extraOptions]);

  // Headers are on by default wherever the framework can send them.
  const canSendHeaders = extraOptions.includes("headers");
  const { limiter, cost = 1, headers = canSendHeaders, trustProxy = 0 } = options;
  validateLimiter(limiter);
  validateCostOption(cost);
  validateFunctions(options);
  validateTables(options);

  return {
    version: readHeaderVersion(headers),
    legacyHeaders: readBooleanOrWord("legacyHeaders", options.legacyHeaders, ["unix-time"]),
    ipv6Prefix: validateIpv6Prefix("ipv6Prefix", options.ipv6Prefix ?? DEFAULT_IPV6_PREFIX),
    trustProxy: validateTrustProxy(trustProxy),
    warn: options.onWarning ?? emitWarning,
  };
}

function validateLimiter(limiter: Partial<Limiter> | null | undefined): void {
  if (typeof limiter?.check !== "function" || typeof limiter.describe !== "function") {
    throw optionError("limiter", "a limiter made by createLimiter()", limiter);
  }
}

function validateCostOption(cost: NonNullable<AnyOptions<never>["cost"]>): void {
  if (dependsOnRequest(cost)) return;

  try {
    validateCost(cost);
  } catch {
    // The original error is about a request, and does not mention that the option may be a function.
    const expected = `a whole number from 0 to ${MAX_UNITS}, one for each unit, or a function that returns either`;
    throw optionError("cost", expected, cost);
  }
}

function validateFunctions(options: OptionsWithoutPolicy): void {
  for (const field of [...CALLBACKS, ...EXTRA_CALLBACKS]) {
    validateFunction(field, Reflect.get(options, field));
  }
  for (const field of ["key", "refundWhen"] as const) {
    if (!isTable(options[field])) validateFunction(field, options[field]);
  }
}

/** Checks the "tables": options with an entry for each policy, such as `key: { user: (req) => req.user.id }`. */
function validateTables(options: OptionsWithoutPolicy): void {
  for (const field of PER_POLICY) {
    const option = options[field];
    if (!isTable(option)) continue;

    for (const [policy, entry] of Object.entries(option)) {
      validateFunction([field, policy], entry);
      // Throws if the policy does not exist.
      options.limiter.describe(policy);
    }
  }
}

function readHeaderVersion(headers: boolean | HeaderVersion): HeaderVersion | undefined {
  const choice = readBooleanOrWord("headers", headers, HEADER_VERSIONS);
  if (choice === false) return undefined;
  return choice === true ? HEADER_VERSIONS.at(-1) : choice;
}

/**
 * Users of other libraries expect to pass the numbers of a limit here. The usual error for an unknown option would
 * suggest `limits`, which means something else, so they get an error of their own.
 */
function rejectShortForm(options: unknown): void {
  const field = ["limit", "window", "max", "windowMs"].find((name) => hasField(options, name));
  if (field === undefined) return;

  throw invalid({
    path: [field],
    wrong: "is not an option of this middleware, which takes a limiter and a policy",
    remedy:
      "for one plain limit in Express, Fastify, Hono, Koa, Next.js or fetch, call " +
      'limitRequests({ limit: 100, window: "1m" }); otherwise put the limit into a policy of createLimiter()',
  });
}

/** Returns the option `policy`, or the result of its function, as a list. */
export function policyList(policy: string | readonly string[]): readonly string[] {
  if (typeof policy === "string") return [policy];

  const isList = Array.isArray(policy) && policy.length > 0 && policy.length <= MAX_LIST_REQUESTS;
  if (isList && new Set(policy).size === policy.length) return policy;

  const list = `a list of 1 to ${MAX_LIST_REQUESTS} different names`;
  const expected = `a policy's name, ${list}, or a function that returns either`;
  throw optionError("policy", expected, policy);
}

/** Rejects an unknown policy, and a fixed plan or fixed limits that it cannot use. */
export function validatePolicy({ limiter, plan, limits }: AnyOptions<never>, policy: string): void {
  limiter.describe(policy, undefined, {
    plan: dependsOnRequest(plan) ? undefined : (plan ?? undefined),
    limits: dependsOnRequest(limits) ? undefined : (limits ?? undefined),
  });
}

function dependsOnRequest(
  option: unknown,
): option is ((...args: never[]) => unknown) | Record<string, unknown> {
  return typeof option === "function" || isTable(option);
}

/** Like `requireFunction`, for an option that may be left out. */
export function validateFunction(field: FieldName, value: unknown): void {
  if (value !== undefined) requireFunction(field, value);
}

/** @throws TidegateError INVALID_OPTION unless the value is a function. */
export function requireFunction(field: FieldName, value: unknown): void {
  if (typeof value !== "function") throw optionError(field, "a function", value);
}

/** Checks an option that is true, false or one of some words. Default false. */
function readBooleanOrWord<Word extends string>(
  field: string,
  value: boolean | Word | undefined,
  words: readonly Word[],
): boolean | Word {
  if (value === undefined) return false;
  if (typeof value === "boolean" || words.includes(value)) return value;
  throw optionError(field, [true, false, ...words].map(show).join(" or "), value);
}
