// The second half of a middleware's work. guard.ts has turned a request into "questions", one for each policy: may this
// key spend this cost? A Decider asks the limiter, waits if the policy has a queue, and publishes the decision with its
// headers. It also records the decision in the request's "visit", which all middlewares on the request's path share.

import type { Decision } from "../../decisions/decision.ts";
import type { HintedLimiter, Limiter, PolicyDescription } from "../../limiter.ts";
import { proxyDeniedMessage } from "../../options/trusted-proxies.ts";
import { SHORT_QUEUE } from "../../policy/hints.ts";
import { systemTimer } from "../../runtime/system.ts";
import { createSystemClock } from "../../runtime/system-clock.ts";
import type { Framework } from "./framework.ts";
import type { GuardResult } from "./guard-result.ts";
import { reportOnce } from "./misuse.ts";
import type { AnyOptions, MiddlewareSettings } from "./options/options.ts";
import { entryFor } from "./options/per-policy.ts";
import { wantsRefund } from "./options/refund-when.ts";
import { createQuestionOrDefaultPlan, type Question, requestsOf } from "./question.ts";
import { reserveUntilOver } from "./reserve-until-over.ts";
import { combineDescriptions, combineHeaders } from "./response/combined-headers.ts";
import { formatHeaders } from "./response/middleware-headers.ts";
import { addCheck, type Visit, visitOf } from "./visit.ts";

/**
 * After a check that took this long, a request whose client has left is dropped. After a quicker one it proceeds:
 * some clients never wait for a response, and without the middleware their requests would be handled.
 */
const SLOW_CHECK_US = 50_000;

export class Decider<Request extends object, Response> {
  readonly #framework: Framework<Request, Response>;
  readonly #limiter: Limiter;
  readonly #refundWhen: unknown;
  readonly #settings: MiddlewareSettings;
  readonly #clock = createSystemClock();

  constructor(
    framework: Framework<Request, Response>,
    { limiter, refundWhen }: AnyOptions<Request>,
    settings: MiddlewareSettings,
  ) {
    this.#framework = framework;
    this.#limiter = limiter;
    this.#refundWhen = refundWhen;
    this.#settings = settings;
  }

  /** Decides the questions of one request as a whole. The result is "gone" if the client has left in the meantime. */
  async ask(
    request: Request,
    response: Response,
    questions: readonly Question[],
  ): Promise<GuardResult> {
    const framework = this.#framework;

    const askedAtUs = this.#clock.steady();
    const decision = await this.#checkOrReserve(request, response, questions);
    if (decision === "gone") return "gone";

    // With a backlog, as of the messages on a socket, a long wait is normal.
    const wasSlow = !framework.hasBacklog && this.#clock.steady() - askedAtUs > SLOW_CHECK_US;
    if (wasSlow && framework.exchange(request, response).abandoned()) return "gone";

    const currentQuestions = this.#withCurrentLimits(questions);
    if (isServiceClient(this.#limiter) && hasPendingDelay(decision)) {
      const exchange = framework.exchange(request, response);
      await new Promise<void>((resolve) => systemTimer.after(decision.delayMs, resolve));
      if (exchange.abandoned()) return "gone";
    }

    const descriptions = currentQuestions.map(({ description }) => description);
    const description = combineDescriptions(descriptions, decision);
    return this.#publish(
      request,
      response,
      visitOf(request)!,
      currentQuestions,
      description,
      decision,
    );
  }

  /** Like `ask`, but without a promise if the limiter can decide in memory. It ignores the option `refundWhen`. */
  askOne(
    request: Request,
    response: Response,
    question: Question,
    visit: Visit,
  ): GuardResult | Promise<GuardResult> {
    const decision = question.isPlain ? this.#limiter.checkNow(question.request) : undefined;
    if (decision === undefined) return this.ask(request, response, [question]);
    return this.#publish(request, response, visit, [question], question.description, decision);
  }

  /** Makes a plain check, unless the request may wait in a queue, hold a concurrency permit or be refunded. */
  #checkOrReserve(
    request: Request,
    response: Response,
    questions: readonly Question[],
  ): Promise<Decision | "gone"> {
    const limiter = this.#limiter;
    const hints = this.#framework.hasBacklog ? {} : SHORT_QUEUE;
    // For each question, the application's `refundWhen`, unless there is nothing to refund.
    const refundTests = questions.map(({ request: { policy, cost } }) =>
      cost === 0 ? undefined : entryFor(this.#refundWhen, policy),
    );
    const mayRefund = refundTests.some(Boolean);

    if (!mayRefund && questions.every(({ isPlain }) => isPlain)) {
      return (limiter as HintedLimiter).check(requestsOf(questions), undefined, hints);
    }

    // The exchange signals the end of the response, which also ends the reservation.
    const exchange = this.#framework.exchange(request, response);
    if (!mayRefund) return reserveUntilOver(limiter, questions, exchange, hints);

    const isRefunded = (test: unknown) =>
      typeof test === "function" &&
      wantsRefund(() => test(request, exchange.outcome ?? response), this.#settings.warn);
    const findRefunds = () => refundTests.map(isRefunded);
    return reserveUntilOver(limiter, questions, exchange, { ...hints, findRefunds });
  }

  /** A client of the service receives a key's override only with the decision, so it must look up the limits again. */
  #withCurrentLimits(questions: readonly Question[]): readonly Question[] {
    if (!isServiceClient(this.#limiter)) return questions;
    return questions.map(({ request }) =>
      createQuestionOrDefaultPlan(this.#limiter, request, this.#settings.warn),
    );
  }

  /**
   * Records a decision, and publishes it with the headers of all middlewares that have checked the request so far.
   * The arguments are positional for speed.
   */
  #publish(
    request: Request,
    response: Response,
    visit: Visit,
    questions: readonly Question[],
    description: PolicyDescription,
    decision: Decision,
  ): GuardResult {
    const headers = formatHeaders(this.#settings, description, decision);
    addCheck(visit, { limiter: this.#limiter, questions, decision, headers }, this.#settings.warn);
    this.#framework.publish?.(request, response, decision, combineHeaders(visit.checks));
    if (decision.allowed) return "proceed";

    warnIfProxyIsDenied(visit, decision);
    return decision;
  }
}

/** Whether the limiter asks the Tidegate service over the network, instead of running in this process. */
export function isServiceClient(limiter: Limiter): boolean {
  return limiter.connecting !== undefined;
}

/**
 * A reservation has already waited for its delay, but a plain check has not. A client of the service makes such a check
 * if the key has an override with a queue that the client did not know yet.
 */
function hasPendingDelay(decision: Decision): boolean {
  const isReservation = "id" in decision;
  return decision.delayMs > 0 && !isReservation;
}

/**
 * If a trusted proxy is counted as the caller, all its clients may share one limit. But a proxy also sends requests of
 * its own, such as health checks, so we warn only once it is denied.
 */
function warnIfProxyIsDenied({ client, settings }: Visit, denial: Decision): void {
  if (client && denial.key.includes(client.key) && client.isProxy()) {
    reportOnce(settings.warn, "TIDEGATE_PROXY_DENIED", proxyDeniedMessage(client.key));
  }
}
