// Asks the limiter about the descriptors of one request: first the refunds, then the peeks, then all checks as one.

import type { CheckRequest, Decision, Limiter } from "tidegate";
import { andThen, type NowOrLater } from "../../base/now-or-later.ts";

/** One descriptor that has a policy, and later its answer. */
export interface DescriptorCall {
  readonly kind: "check" | "peek" | "refund";
  request: CheckRequest & { readonly policy: string };
  /** The hits of the request's cost. */
  readonly hits: number;
  /** Undefined after a failed refund, and possibly if another descriptor was denied. */
  decision: Decision | undefined;
  isDenied: boolean;
  /** Set if Envoy has sent a limit of 0. */
  readonly hasNoUnits?: true;
  /** Set if its rule is an `alternative`; "exhausted" if it would be denied, and another alternative would not. */
  alternative: "open" | "exhausted" | undefined;
}

export interface AskOptions {
  readonly limiter: Limiter;
  /**
   * Whether costs above 1 are charged even if the request is denied. Envoy may report a cost after the response, and
   * that call looks like any other. If it took nothing, the last units of a limit would never be used up.
   */
  readonly chargeDenied: boolean;
  /** Receives the error of a refund. The other questions are still decided. */
  readonly refundFailed: (error: unknown) => void;
}

/**
 * Writes the answers into the questions. Returns a promise only if memory cannot decide them.
 * @throws the limiter's error for a check or a peek.
 */
export function askLimiter(
  questions: readonly DescriptorCall[],
  options: AskOptions,
): NowOrLater<void> {
  // Nearly every request has only plain checks. The steps and their promises would make it a fifth slower.
  for (const { kind, alternative, hits } of questions)
    if (kind !== "check" || alternative || (options.chargeDenied && hits > 1))
      return askInSteps(questions, options);
  return check(options.limiter, questions);
}

async function askInSteps(
  questions: readonly DescriptorCall[],
  { limiter, chargeDenied, refundFailed }: AskOptions,
): Promise<void> {
  const askEach = (
    some: readonly DescriptorCall[],
    ask: (request: CheckRequest) => Promise<Decision>,
  ) => Promise.all(some.map(async (question) => answer(question, await ask(question.request))));
  const ofKind = (kind: DescriptorCall["kind"]) =>
    questions.filter((one) => one.kind === kind && !one.isDenied);
  const alternatives = questions.filter(
    ({ kind, alternative }) => alternative && kind !== "refund",
  );
  if (alternatives.length > 1) await findExhausted(limiter, alternatives);
  const isOpen = ({ alternative }: DescriptorCall) => alternative !== "exhausted";
  const isCharged = ({ hits }: DescriptorCall) => chargeDenied && hits > 1;
  const refunds = ofKind("refund");
  if (refunds.length > 0) await askEach(refunds, limiter.refund).catch(refundFailed);
  const peeks = ofKind("peek").filter(isOpen);
  if (peeks.length > 0) await askEach(peeks, limiter.peek);
  // These are charged whatever the others answer, so each is a step of its own.
  const charged = ofKind("check").filter(isCharged);
  if (charged.length > 0) await askEach(charged, (one) => limiter.check(one, { chargeDenied }));
  const checks = ofKind("check").filter((one) => isOpen(one) && !isCharged(one));
  if (checks.length === 0) return;
  if (charged.some(({ isDenied }) => isDenied)) return void (await askEach(checks, limiter.peek));
  if (questions.some(({ isDenied }) => isDenied)) return;
  return check(limiter, checks);
}

function check(limiter: Limiter, checks: readonly DescriptorCall[]): NowOrLater<void> {
  // A single request is faster than a list of one.
  const requests = checks.length === 1 ? checks[0]!.request : checks.map(({ request }) => request);
  return andThen(limiter.checkNow(requests) ?? limiter.check(requests), (decision) => {
    for (let index = 0; index < checks.length; index += 1) {
      const own = checks.length === 1 ? decision : decision.parts![index];
      if (own !== undefined) answer(checks[index]!, own);
    }
  });
}

async function findExhausted(
  limiter: Limiter,
  alternatives: readonly DescriptorCall[],
): Promise<void> {
  const decisions = await Promise.all(alternatives.map(({ request }) => limiter.peek(request)));
  if (!decisions.some(({ allowed }) => allowed)) return;
  for (const [index, question] of alternatives.entries()) {
    if (decisions[index]!.allowed) continue;
    question.decision = decisions[index];
    question.alternative = "exhausted";
  }
}

function answer(question: DescriptorCall, decision: Decision): void {
  question.decision = decision;
  question.isDenied =
    !decision.allowed && question.kind !== "refund" && question.alternative !== "exhausted";
}
