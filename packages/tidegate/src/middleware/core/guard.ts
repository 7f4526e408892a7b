// The part of a middleware that is the same in every framework: from a request to its decision and headers.

import type { Limit } from "../../algorithms/algorithms.ts";
import type { Decision } from "../../decisions/decision.ts";
import { TidegateError } from "../../errors.ts";
import type { Cost, HintedLimiter, PolicyDescription } from "../../limiter.ts";
import { invalid, show } from "../../options/problem.ts";
import { proxyDeniedMessage } from "../../options/trusted-proxies.ts";
import { SHORT_QUEUE, validateCost } from "../../policy/request.ts";
import { systemTimer } from "../../runtime/system.ts";
import { createSystemClock, dateAfter } from "../../runtime/system-clock.ts";
import { createQuestion, hold, type Question, requestsOf } from "./ask-limiter.ts";
import type { Exchange } from "./exchange.ts";
import { reportCountedTwice, reportOnce, watchCreation } from "./misuse.ts";
import {
  type AnyOptions,
  type ByRequest,
  type KeyFunction,
  type MiddlewareSettings,
  policyList,
  validatePolicy,
  validateSettings,
} from "./options/options.ts";
import {
  type ByPolicy,
  entryFor,
  isByPolicy,
  requireByPolicy,
  valueFor,
} from "./options/per-policy.ts";
import { wantsRefund } from "./options/refund-when.ts";
import { combineDescriptions, combineHeaders } from "./response/combined-headers.ts";
import {
  type RateLimitHeaders,
  rateLimitHeaders,
  retryHeaders,
} from "./response/rate-limit-headers.ts";
import { type MiddlewareCheck, setVisit, type Visit, visitOf } from "./visit.ts";

/** Translates the objects of one framework. */
export interface Framework<Request, Response> {
  /** Names of its options besides the common ones. */
  readonly options: readonly string[];
  /** Whether the requests are messages of a socket. They queue as long as a batch, even if the socket closes. */
  readonly hasBacklog?: boolean;
  /** The default key. */
  clientIp(request: Request): string;
  exchange(request: Request, response: Response): Exchange;
  /** Passes the decision to the handler, and sets the headers. */
  publish?(
    request: Request,
    response: Response,
    decision: Decision,
    headers: RateLimitHeaders,
  ): void;
  /** Returns all data by which an application could choose a middleware; undefined for a mocked request. */
  readonly fingerprint?: (request: Request) => string | undefined;
}

/** The request may proceed; or its client is gone, so it must neither proceed nor be answered; or it is denied. */
export type GuardResult = "proceed" | "gone" | Decision;

/** The result of `next()` in an `onDenied` of Nest, sockets or gRPC. Not `true`, which `socket.emit()` returns too. */
export const PROCEED = Symbol("proceed");

type Later<Value> = Value | Promise<Value>;
type Decide<Request, Response> = (request: Request, response: Response) => Later<GuardResult>;

const NO_CHECKS: readonly MiddlewareCheck[] = [];

/**
 * After a check of this length, a request is dropped if its client has left. Not earlier, because some clients never
 * wait for a response, and their requests would be handled without the middleware.
 */
const QUEUED_US = 50_000;

/** Decides the requests of one middleware. */
export class Guard<Request extends object, Response> {
  /** Decides a request. Never throws: an error is a rejected promise. */
  readonly decide: Decide<Request, Response>;
  readonly #framework: Framework<Request, Response>;
  readonly #options: AnyOptions<Request>;
  readonly #settings: MiddlewareSettings;
  readonly #clock = createSystemClock();
  readonly #watch: (request: Request) => void;

  /** @throws TidegateError INVALID_OPTION with the option's name, or UNKNOWN_POLICY. */
  constructor(framework: Framework<Request, Response>, options: AnyOptions<Request>) {
    this.#settings = validateSettings(options, framework.options);
    this.#framework = framework;
    this.#options = { ...options };
    this.#watch = watchCreation(this.#settings.warn, framework.fingerprint);
    const { limiter, policy, key, cost, skip, refundWhen, plan, limits } = options;
    if (typeof policy !== "function") {
      requireByPolicy(options, policyList(policy));
      for (const name of policyList(policy)) validatePolicy(options, name);
    }
    const isSimple =
      typeof policy === "string" &&
      !isByPolicy(key) &&
      !isByPolicy(cost) &&
      !skip &&
      !refundWhen &&
      !plan &&
      !limits;
    const decide: Decide<Request, Response> =
      isSimple && !limiter.connecting
        ? this.#createFastPath(
            policy,
            (key as KeyFunction<Request> | undefined) ?? framework.clientIp,
          )
        : this.#decideAny.bind(this);
    this.decide = (request, response) => {
      try {
        const verdict = decide(request, response);
        if (!(verdict instanceof Promise)) return verdict;
        return verdict.catch((error) => this.#fail(request, response, error));
      } catch (error) {
        return this.#fail(request, response, error);
      }
    };
  }

  /**
   * Creates `decide` for one fixed policy: no promise if the key is synchronous and memory decides. In the benchmark
   * "middleware", it takes at least 20 % less time than a synchronous path for all options.
   */
  #createFastPath(policy: string, keyOf: KeyFunction<Request>): Decide<Request, Response> {
    const { limiter } = this.#options;
    const { publish } = this.#framework;
    const settings = this.#settings;
    return (request, response) => {
      const visit = this.#begin(request);
      const key = keyOf(request);
      const cost = typeof key === "string" ? this.#resolveCost(request) : undefined;
      if (typeof key !== "string" || typeof cost !== "number")
        return this.#count(request, response, [policy], [key], cost);
      const question = createQuestion(limiter, { policy, key: validateKey(key), cost });
      const questions = [question];
      const decision = question.isPlain ? limiter.checkNow(question.request) : undefined;
      if (decision === undefined) return this.#decideLater(request, response, questions);
      if (visit.checks.length > 0) return this.#conclude(request, response, questions, decision);
      const headers = formatHeaders(settings, question.description, decision);
      visit.checks = [{ limiter, questions, decision, headers }];
      publish?.(request, response, decision, headers);
      return resultOf(visit, decision);
    };
  }

  #begin(request: Request): Visit {
    this.#watch(request);
    const visit = { settings: this.#settings, checks: visitOf(request)?.checks ?? NO_CHECKS };
    setVisit(request, visit);
    return visit;
  }

  async #decideAny(request: Request, response: Response): Promise<GuardResult> {
    this.#begin(request);
    const { clientIp } = this.#framework;
    const { limiter, skip, policy, key } = this.#options;
    if (await skip?.(request)) return "proceed";
    await limiter.connecting?.();
    const chosen = typeof policy === "function" ? await policy(request) : policy;
    if (Array.isArray(chosen) && chosen.length === 0) return "proceed";
    const policies = policyList(chosen);
    requireByPolicy(this.#options, policies);
    const keys = policies.map((name) => valueFor<unknown, Request>(key, request, name, clientIp));
    return this.#count(request, response, policies, keys);
  }

  async #count(
    request: Request,
    response: Response,
    policies: readonly string[],
    keys: readonly unknown[],
    knownCost?: Later<Cost>,
  ): Promise<GuardResult> {
    const { cost, plan, limits } = this.#options;
    // Both at once, so that no rejection lacks its handler.
    const [given, found] = await Promise.all([knownCost, Promise.all(keys)]);
    const valid = found.map(validateKey);
    const questions = policies.map(async (policy, index) => {
      const optional = async <Value>(
        option: Value | null | undefined | ByPolicy<Value | null | undefined, Request>,
      ) =>
        (await valueFor(option, request, policy, (): Value | null | undefined => null)) ??
        undefined;
      const units = given ?? (await valueFor<Cost, Request>(cost, request, policy, () => 1));
      validateCost(units);
      return this.#buildQuestion({
        policy,
        key: valid[index]!,
        cost: units,
        plan: await optional<string>(plan),
        limits: await optional<readonly Limit[]>(limits),
      });
    });
    return this.#decideLater(request, response, await Promise.all(questions));
  }

  /** As with forward auth, a caller whose plan does not exist is neither locked out nor unlimited. */
  #buildQuestion(request: Question["request"]): Question {
    try {
      return createQuestion(this.#options.limiter, request);
    } catch (error) {
      if (!(error instanceof TidegateError && error.problem?.isUnknownPlan)) throw error;
      const message = `Using the default limits of policy ${request.policy} for an unknown plan: ${error.message}`;
      reportOnce(this.#settings.warn, "TIDEGATE_UNKNOWN_PLAN", message, request.policy);
      return createQuestion(this.#options.limiter, { ...request, plan: undefined });
    }
  }

  /** For the fast path, whose cost is not by policy. */
  #resolveCost(request: Request): Later<Cost> {
    const cost = (this.#options.cost ?? 1) as ByRequest<Cost, [Request]>;
    const units = typeof cost === "function" ? cost(request) : cost;
    if (!(units instanceof Object && "then" in units)) validateCost(units);
    return units;
  }

  #ask(
    request: Request,
    response: Response,
    questions: readonly Question[],
  ): Promise<Decision | undefined> {
    const { limiter, refundWhen } = this.#options;
    const framework = this.#framework;
    const tests = questions.map(
      ({ request: { policy, cost } }) => cost !== 0 && entryFor(refundWhen, policy),
    );
    const mayRefund = tests.some(Boolean);
    const hints = framework.hasBacklog ? {} : SHORT_QUEUE;
    if (!mayRefund && questions.every(({ isPlain }) => isPlain))
      return (limiter as HintedLimiter).check(requestsOf(questions), undefined, hints);
    const exchange = framework.exchange(request, response);
    if (!mayRefund) return hold(limiter, questions, exchange, hints);
    const report = (message: string) =>
      reportOnce(this.#settings.warn, "TIDEGATE_REFUND_WHEN", message);
    const isRefunded = (test: unknown) =>
      typeof test === "function" &&
      wantsRefund(() => test(request, exchange.outcome ?? response), report);
    const findRefunds = () => tests.map(isRefunded);
    return hold(limiter, questions, exchange, { ...hints, findRefunds });
  }

  async #decideLater(
    request: Request,
    response: Response,
    asked: readonly Question[],
  ): Promise<GuardResult> {
    const askedAt = this.#clock.steady();
    const decision = await this.#ask(request, response, asked);
    if (decision === undefined) return "gone";
    const hasQueued = !this.#framework.hasBacklog && this.#clock.steady() - askedAt > QUEUED_US;
    if (hasQueued && this.#framework.exchange(request, response).abandoned()) return "gone";
    if (this.#options.limiter.connecting === undefined)
      return this.#conclude(request, response, asked, decision);
    // A client of the service receives the override of a key only with its decision. The override may have a queue.
    const questions = asked.map((entry) => this.#buildQuestion(entry.request));
    if (decision.delayMs > 0 && !("id" in decision)) {
      const exchange = this.#framework.exchange(request, response);
      await new Promise<void>((resolve) => systemTimer.after(decision.delayMs, resolve));
      if (exchange.abandoned()) return "gone";
    }
    return this.#conclude(request, response, questions, decision);
  }

  #conclude(
    request: Request,
    response: Response,
    questions: readonly Question[],
    decision: Decision,
  ): GuardResult {
    const descriptions = questions.map(({ description }) => description);
    const headers = formatHeaders(
      this.#settings,
      combineDescriptions(descriptions, decision),
      decision,
    );
    const check = { limiter: this.#options.limiter, questions, decision, headers };
    const visit = visitOf(request)!;
    for (const earlier of visit.checks) {
      const policy = countedByBoth(earlier, check);
      if (policy !== undefined) reportCountedTwice(this.#settings.warn, policy);
    }
    visit.checks = visit.checks.length === 0 ? [check] : [...visit.checks, check];
    this.#framework.publish?.(request, response, decision, combineHeaders(visit.checks));
    return resultOf(visit, decision);
  }

  async #fail(request: Request, response: Response, error: unknown): Promise<GuardResult> {
    // A closed connection has no address any more. That is no fault of the application.
    const isAboutKey = error instanceof TidegateError && error.field === "key";
    if (isAboutKey && this.#framework.exchange(request, response).abandoned()) return "gone";
    throw errorFor(error);
  }
}

/** Continues a middleware that takes a callback: proceeds, calls `deny`, or passes an error to `next`. */
export function follow(
  verdict: Later<GuardResult>,
  next: (error?: Error) => void,
  deny: (decision: Decision) => unknown,
): void {
  if (verdict === "proceed") next();
  else {
    Promise.resolve(verdict)
      .then((verdict) =>
        verdict === "proceed" ? next() : verdict === "gone" ? undefined : deny(verdict),
      )
      .catch((error) => next(errorFor(error)));
  }
}

/** Returns the header fields of all middlewares that have counted a request. */
export function headersOf(request: object): Record<string, string> {
  return { ...combineHeaders(visitOf(request)?.checks ?? []) };
}

/** A proxy may send requests of its own, such as health checks. So only its denial is reported. */
function resultOf({ client, settings }: Visit, decision: Decision): GuardResult {
  if (decision.allowed) return "proceed";
  if (client && decision.key.includes(client.key) && client.isProxy())
    reportOnce(settings.warn, "TIDEGATE_PROXY_DENIED", proxyDeniedMessage(client.key));
  return decision;
}

function formatHeaders(
  { version, legacyHeaders }: MiddlewareSettings,
  description: PolicyDescription,
  decision: Decision,
): RateLimitHeaders {
  const quota =
    version === undefined
      ? retryHeaders(decision, description)
      : rateLimitHeaders(decision, description, version);
  // Also for the response of `onDenied`: a cache would serve one caller's denial to everybody.
  const headers = decision.allowed ? quota : { ...quota, "Cache-Control": "no-store" };
  if (!legacyHeaders) return headers;
  const all = { ...headers, ...rateLimitHeaders(decision, description, "legacy") };
  const seconds = all["X-RateLimit-Reset"];
  if (legacyHeaders === "unix-time" && seconds !== undefined)
    all["X-RateLimit-Reset"] = String(
      Math.ceil(dateAfter(1_000 * Number(seconds)).getTime() / 1_000),
    );
  return all;
}

/** Returns a policy that both checks have charged under the same key. */
function countedByBoth(first: MiddlewareCheck, second: MiddlewareCheck): string | undefined {
  if (first.limiter !== second.limiter) return undefined;
  const charged = ({ questions }: MiddlewareCheck) =>
    questions.map(({ request }) => request).filter(({ cost }) => cost !== 0);
  return charged(first).find((a) =>
    charged(second).some((b) => a.policy === b.policy && a.key === b.key),
  )?.policy;
}

function validateKey(key: unknown): string {
  if (typeof key === "string" && key.length > 0) return key;
  // Larger numbers are rounded, so two users could share a key.
  if (Number.isSafeInteger(key) || typeof key === "bigint") return String(key);
  const expected = `a non-empty string or a whole number, but the key function returned ${show(key)}`;
  const remedy =
    "return a key for every request, such as clientIp(req) for anonymous callers, or exclude requests with skip";
  throw invalid({ path: ["key"], expected, remedy }, "INVALID_REQUEST");
}

/** Frameworks take undefined as permission to proceed, and Express also "route" and "router". */
function errorFor(thrown: unknown): Error {
  if (typeof thrown === "object" && thrown !== null) return thrown as Error;
  return new Error(`rateLimit() failed: ${show(thrown)} was thrown, which is not an error`, {
    cause: thrown,
  });
}
