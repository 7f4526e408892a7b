// The part of a middleware that is the same in every framework. For each incoming request, a Guard
//
// 1. evaluates the options into one "question" for each policy: a key, a cost and the limits that apply,
// 2. asks the limiter, and waits if the policy has a queue,
// 3. records the decision in the request's "visit", which all middlewares on its path share, and sets the headers.
//
// Answering a denied request is left to the file of each framework.

import type { Decision } from "../../decisions/decision.ts";
import { TidegateError } from "../../errors.ts";
import type { Cost, HintedLimiter } from "../../limiter.ts";
import { proxyDeniedMessage } from "../../options/trusted-proxies.ts";
import { SHORT_QUEUE } from "../../policy/hints.ts";
import { validateCost } from "../../policy/request.ts";
import { systemTimer } from "../../runtime/system.ts";
import { createSystemClock } from "../../runtime/system-clock.ts";
import type { Framework } from "./framework.ts";
import { type GuardResult, toError } from "./guard-result.ts";
import { reportOnce, watchCreation } from "./misuse.ts";
import {
  type AnyOptions,
  type ByRequest,
  type KeyFunction,
  type MiddlewareSettings,
  policyList,
  validatePolicy,
  validateSettings,
} from "./options/options.ts";
import { entryFor, isByPolicy, requireByPolicy, valueFor } from "./options/per-policy.ts";
import { wantsRefund } from "./options/refund-when.ts";
import {
  createQuestion,
  createQuestionForAnyPlan,
  type Question,
  requestsOf,
  resolveQuestion,
  validateKey,
} from "./question.ts";
import { reserveUntilOver } from "./reserve-until-over.ts";
import { combineDescriptions, combineHeaders } from "./response/combined-headers.ts";
import { formatHeaders } from "./response/middleware-headers.ts";
import { addCheck, beginVisit, type Visit, visitOf } from "./visit.ts";

type Later<Value> = Value | Promise<Value>;
type Decide<Request, Response> = (request: Request, response: Response) => Later<GuardResult>;

/**
 * If a check took longer than this, the request is dropped if its client has left. After a quick check it is not,
 * because some clients never wait for a response, and without the middleware their requests would be handled.
 */
const SLOW_CHECK_US = 50_000;

/** Decides the requests of one middleware. */
export class Guard<Request extends object, Response> {
  readonly #framework: Framework<Request, Response>;
  readonly #options: AnyOptions<Request>;
  readonly #settings: MiddlewareSettings;
  readonly #clock = createSystemClock();
  /** Warns if the application creates a new middleware for each request. */
  readonly #watchCreation: (request: Request) => void;
  /** Either the fast path or `#decideWithAllOptions`. */
  readonly #path: Decide<Request, Response>;

  /** @throws TidegateError INVALID_OPTION with the option's name, or UNKNOWN_POLICY. */
  constructor(framework: Framework<Request, Response>, options: AnyOptions<Request>) {
    this.#settings = validateSettings(options, framework.extraOptions);
    this.#framework = framework;
    this.#options = { ...options };
    this.#watchCreation = watchCreation(this.#settings.warn, framework.fingerprint);

    const { policy, key } = options;
    if (typeof policy !== "function") {
      const policies = policyList(policy);
      requireByPolicy(options, policies);
      for (const name of policies) validatePolicy(options, name);
    }

    if (typeof policy === "string" && fitsFastPath(options)) {
      const keyOf = (key as KeyFunction<Request> | undefined) ?? framework.clientIp;
      this.#path = this.#createFastPath(policy, keyOf);
    } else {
      this.#path = this.#decideWithAllOptions.bind(this);
    }
  }

  /** Decides a request, without a promise if possible. Never throws: an error becomes a rejected promise. */
  decide(request: Request, response: Response): Later<GuardResult> {
    try {
      const result = this.#path(request, response);
      if (!(result instanceof Promise)) return result;
      return result.catch((error) => this.#fail(request, response, error));
    } catch (error) {
      return this.#fail(request, response, error);
    }
  }

  async #decideWithAllOptions(request: Request, response: Response): Promise<GuardResult> {
    this.#begin(request);
    const { limiter, skip, policy, key } = this.#options;
    if (await skip?.(request)) return "proceed";

    // A client of the Tidegate service must load the policies first.
    await limiter.connecting?.();

    const chosen = typeof policy === "function" ? await policy(request) : policy;
    if (Array.isArray(chosen) && chosen.length === 0) return "proceed";
    const policies = policyList(chosen);
    requireByPolicy(this.#options, policies);

    const { clientIp } = this.#framework;
    const keys = policies.map((name) => valueFor<unknown, Request>(key, request, name, clientIp));
    return this.#decideForKeys(request, response, policies, keys);
  }

  /**
   * The path for one fixed policy. It needs no promise if the key is synchronous and the limiter decides in memory. In
   * the benchmark "middleware", it takes at least 20 % less time than a synchronous path for all options.
   */
  #createFastPath(policy: string, keyOf: KeyFunction<Request>): Decide<Request, Response> {
    const { limiter } = this.#options;
    const { publish } = this.#framework;
    const settings = this.#settings;

    return (request, response) => {
      const visit = this.#begin(request);
      const key = keyOf(request);
      const cost = typeof key === "string" ? this.#evaluateCost(request) : undefined;
      if (typeof key !== "string" || typeof cost !== "number") {
        return this.#decideForKeys(request, response, [policy], [key], cost);
      }

      const question = createQuestion(limiter, { policy, key: validateKey(key), cost });
      const questions = [question];
      const decision = question.isPlain ? limiter.checkNow(question.request) : undefined;
      if (decision === undefined) return this.#decideQuestions(request, response, questions);
      if (visit.checks.length > 0) return this.#conclude(request, response, questions, decision);

      // Like `#conclude`, but with one policy and no earlier middleware, there is nothing to combine.
      const headers = formatHeaders(settings, question.description, decision);
      addCheck(visit, { limiter, questions, decision, headers }, settings.warn);
      publish?.(request, response, decision, headers);
      return toResult(visit, decision);
    };
  }

  #begin(request: Request): Visit {
    this.#watchCreation(request);
    return beginVisit(request, this.#settings);
  }

  /** Evaluates the option `cost` on the fast path, where it does not depend on the policy. */
  #evaluateCost(request: Request): Later<Cost> {
    const option = (this.#options.cost ?? 1) as ByRequest<Cost, [Request]>;
    const cost = typeof option === "function" ? option(request) : option;
    const isPromise = cost instanceof Object && "then" in cost;
    if (!isPromise) validateCost(cost);
    return cost;
  }

  /**
   * @param pendingKeys the result of the key function for each policy, which may be a promise.
   * @param pendingCost set if the fast path has evaluated the cost already.
   */
  async #decideForKeys(
    request: Request,
    response: Response,
    policies: readonly string[],
    pendingKeys: readonly unknown[],
    pendingCost?: Later<Cost>,
  ): Promise<GuardResult> {
    // Await both at once, so that neither can reject without a handler.
    const [cost, givenKeys] = await Promise.all([pendingCost, Promise.all(pendingKeys)]);
    const keys = givenKeys.map(validateKey);

    const { warn } = this.#settings;
    const questions = policies.map((policy, index) =>
      resolveQuestion(request, { policy, key: keys[index]!, cost }, this.#options, warn),
    );
    return this.#decideQuestions(request, response, await Promise.all(questions));
  }

  async #decideQuestions(
    request: Request,
    response: Response,
    questions: readonly Question[],
  ): Promise<GuardResult> {
    const { limiter } = this.#options;
    const framework = this.#framework;

    const askedAt = this.#clock.steady();
    const decision = await this.#askLimiter(request, response, questions);
    if (decision === undefined) return "gone";

    const wasSlow = !framework.hasBacklog && this.#clock.steady() - askedAt > SLOW_CHECK_US;
    if (wasSlow && framework.exchange(request, response).abandoned()) return "gone";

    if (!isServiceClient(this.#options)) {
      return this.#conclude(request, response, questions, decision);
    }

    // A client of the service receives a key's override only with the decision, so look up the limits again. If the
    // override has a queue, a plain check has returned a delay that nobody has waited for yet.
    const { warn } = this.#settings;
    const updated = questions.map((asked) =>
      createQuestionForAnyPlan(limiter, asked.request, warn),
    );
    const isReservation = "id" in decision;
    if (decision.delayMs > 0 && !isReservation) {
      const exchange = framework.exchange(request, response);
      await new Promise<void>((resolve) => systemTimer.after(decision.delayMs, resolve));
      if (exchange.abandoned()) return "gone";
    }
    return this.#conclude(request, response, updated, decision);
  }

  /** Makes a plain check if that is enough, and else a reservation. Returns undefined if the client left meanwhile. */
  #askLimiter(
    request: Request,
    response: Response,
    questions: readonly Question[],
  ): Promise<Decision | undefined> {
    const { limiter, refundWhen } = this.#options;
    const hints = this.#framework.hasBacklog ? {} : SHORT_QUEUE;
    const refundTests = questions.map(({ request: { policy, cost } }) =>
      cost === 0 ? undefined : entryFor(refundWhen, policy),
    );
    const mayRefund = refundTests.some(Boolean);

    if (!mayRefund && questions.every(({ isPlain }) => isPlain)) {
      return (limiter as HintedLimiter).check(requestsOf(questions), undefined, hints);
    }

    const exchange = this.#framework.exchange(request, response);
    if (!mayRefund) return reserveUntilOver(limiter, questions, exchange, hints);

    const isRefunded = (test: unknown) =>
      typeof test === "function" &&
      wantsRefund(() => test(request, exchange.outcome ?? response), this.#settings.warn);
    const findRefunds = () => refundTests.map(isRefunded);
    return reserveUntilOver(limiter, questions, exchange, { ...hints, findRefunds });
  }

  /** Records a decision, and publishes it with the headers of all middlewares that have checked the request so far. */
  #conclude(
    request: Request,
    response: Response,
    questions: readonly Question[],
    decision: Decision,
  ): GuardResult {
    const { limiter } = this.#options;
    const descriptions = questions.map(({ description }) => description);
    const combined = combineDescriptions(descriptions, decision);
    const headers = formatHeaders(this.#settings, combined, decision);

    const visit = visitOf(request)!;
    addCheck(visit, { limiter, questions, decision, headers }, this.#settings.warn);
    this.#framework.publish?.(request, response, decision, combineHeaders(visit.checks));
    return toResult(visit, decision);
  }

  async #fail(request: Request, response: Response, error: unknown): Promise<GuardResult> {
    // A closed connection has no IP address any more, and so no key. That is no fault of the application.
    const isAboutKey = error instanceof TidegateError && error.field === "key";
    if (isAboutKey && this.#framework.exchange(request, response).abandoned()) return "gone";

    throw toError(error);
  }
}

function fitsFastPath<Request>(options: AnyOptions<Request>): boolean {
  const { key, cost, skip, refundWhen, plan, limits } = options;
  if (isByPolicy(key) || isByPolicy(cost)) return false;
  if (skip || refundWhen || plan || limits) return false;
  return !isServiceClient(options);
}

/** Whether the limiter asks the Tidegate service over the network, instead of running in this process. */
function isServiceClient({ limiter }: Pick<AnyOptions<never>, "limiter">): boolean {
  return limiter.connecting !== undefined;
}

function toResult({ client, settings }: Visit, decision: Decision): GuardResult {
  if (decision.allowed) return "proceed";

  // If a trusted proxy is counted as the caller, all its clients may share one limit. But a proxy also sends requests
  // of its own, such as health checks, so we warn only once it is denied.
  if (client && decision.key.includes(client.key) && client.isProxy()) {
    reportOnce(settings.warn, "TIDEGATE_PROXY_DENIED", proxyDeniedMessage(client.key));
  }
  return decision;
}
