// Asks the limiter about the descriptors of one call: first the refunds, then the peeks and charges, then all checks as
// one.

import type { CheckRequest, Decision, Limiter } from "tidegate";
import { chargeAfterwards, countCheckSteps, peekBeforeCharge } from "tidegate/internal/service";
import { andThen, type NowOrLater } from "../../base/now-or-later.ts";

/** One descriptor that has a policy, and later its answer. */
export interface DescriptorCall {
  /**
   * A "charge" is taken even if it is denied. Envoy may report a cost after the response, and that call looks like any
   * other. If it took nothing, the last units of a limit would never be used up.
   */
  readonly kind: "check" | "peek" | "charge" | "refund";
  request: CheckRequest & { readonly policy: string };
  /** The cost that Envoy has sent. */
  readonly hits: number;
  /** Undefined after a failed refund, and possibly if another descriptor was denied. */
  decision: Decision | undefined;
  isDenied: boolean;
  /** Set if its rule is an `alternative`; "exhausted" if it would be denied, and another alternative would not. */
  alternative: "open" | "exhausted" | undefined;
}

export interface AskOptions {
  readonly limiter: Limiter;
  /** Receives the error of a refund. The other questions are still decided. */
  readonly refundFailed: (error: unknown) => void;
  /**
   * Receives the answered questions that the limiter has not reported to its telemetry.
   * @param checks the others.
   */
  readonly report: (questions: DescriptorCall[], checks: readonly DescriptorCall[]) => void;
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
  for (const { kind, alternative } of questions)
    if (kind !== "check" || alternative) return askInSteps(questions, options);
  return check(options.limiter, questions);
}

const isCheck = ({ kind }: DescriptorCall) => kind === "check";

/** Returns how often askLimiter() may wait for the store, one call after another. */
export function countSteps(questions: readonly DescriptorCall[], limiter: Limiter): number {
  if (questions.length === 1) return 1;
  const checks = questions.filter(isCheck).map(({ request }) => request);
  return (
    Number(questions.some(({ kind }) => kind === "refund")) +
    Number(questions.some(({ alternative }) => alternative)) +
    Number(questions.some((question) => question.kind !== "refund" && !isCheck(question))) +
    (checks.length > 1 ? countCheckSteps(limiter, checks) : checks.length)
  );
}

async function askInSteps(
  all: readonly DescriptorCall[],
  { limiter, refundFailed, report }: AskOptions,
): Promise<void> {
  const askEach = (some: readonly DescriptorCall[], ask: Ask) =>
    Promise.all(some.map(async (question) => answer(question, await ask(limiter, question))));
  const refunds = all.filter(({ kind }) => kind === "refund");
  if (refunds.length > 0) await askEach(refunds, refund).catch(refundFailed);
  const questions = all.filter(({ kind }) => kind !== "refund");
  const alternatives = questions.filter(({ alternative }) => alternative);
  if (alternatives.length > 1) await findExhausted(limiter, alternatives);
  const open = questions.filter(
    (question) => question.kind === "charge" || question.alternative !== "exhausted",
  );
  await askEach(
    open.filter((question) => !isCheck(question)),
    peekOrCharge,
  );
  let checks = open.filter(isCheck);
  if (questions.some(({ isDenied }) => isDenied)) {
    // They take nothing, but one of them may have a longer wait.
    await askEach(checks, peek);
    checks = [];
  } else if (checks.length > 0) await check(limiter, checks);
  report(
    open.filter((question) => !checks.includes(question)),
    checks,
  );
}

type Ask = (limiter: Limiter, question: DescriptorCall) => NowOrLater<Decision>;

const refund: Ask = (limiter, { request }) => limiter.refund(request);
const peek: Ask = (limiter, { request }) => peekBeforeCharge(limiter, request);
const peekOrCharge: Ask = (limiter, question) =>
  question.kind === "charge"
    ? chargeAfterwards(limiter, question.request)
    : peek(limiter, question);

function check(limiter: Limiter, checks: readonly DescriptorCall[]): NowOrLater<void> {
  // A single request is faster than a list of one.
  const requests = checks.length === 1 ? checks[0]!.request : checks.map(({ request }) => request);
  return andThen(limiter.checkNow(requests) ?? limiter.check(requests), (decision) => {
    for (let index = 0; index < checks.length; index += 1) {
      const partDecision = checks.length === 1 ? decision : decision.parts![index];
      if (partDecision !== undefined) answer(checks[index]!, partDecision);
    }
  });
}

async function findExhausted(
  limiter: Limiter,
  alternatives: readonly DescriptorCall[],
): Promise<void> {
  const decisions = await Promise.all(
    alternatives.map((alternative) => peek(limiter, alternative)),
  );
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
