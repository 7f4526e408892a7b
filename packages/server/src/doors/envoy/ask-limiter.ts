// Asks the limiter about the descriptors of one request: first the refunds, then the peeks, then all checks as one.

import type { CheckRequest, Decision, Limiter } from "tidegate";
import { countedKey } from "tidegate/validation";

/** One descriptor that has a policy, and later its answer. */
export interface Question {
  readonly kind: "check" | "peek" | "refund";
  request: CheckRequest & { readonly policy: string; readonly cost: number };
  /** Undefined after an error, and possibly if another descriptor was denied. */
  decision: Decision | undefined;
  isDenied: boolean;
  /** Set if Envoy has sent a limit of 0. */
  readonly hasNoUnits?: true;
  /** Set if its rule is an `alternative`; "exhausted" if it would be denied, and another alternative would not. */
  alternative: "open" | "exhausted" | undefined;
}

/** Answers questions that the limiter could not decide. */
export type Fail = (questions: readonly Question[], error: unknown) => void;

/** Writes the answers into the questions. Never rejects. */
export async function askLimiter(
  limiter: Limiter,
  questions: readonly Question[],
  fail: Fail,
): Promise<void> {
  const askOne = (question: Question) =>
    limiter[question.kind](question.request).then(
      (decision) => answer(question, decision),
      (error: unknown) => fail([question], error),
    );
  const ofKind = (kind: Question["kind"]) =>
    questions.filter(
      (one) => one.kind === kind && !one.isDenied && one.alternative !== "exhausted",
    );
  const alternatives = questions.filter(
    ({ kind, alternative }) => alternative && kind !== "refund",
  );
  if (alternatives.length > 1)
    await findExhausted(limiter, alternatives).catch((error: unknown) => fail([], error));
  for (const earlier of [ofKind("refund"), ofKind("peek")]) {
    if (earlier.length > 0) await Promise.all(earlier.map(askOne));
  }
  const checks = ofKind("check");
  if (checks.length === 0 || questions.some(({ isDenied }) => isDenied)) return;
  // Unlike checkEvery, a single check can use a lease.
  if (checks.length === 1) return askOne(checks[0]!);
  const each = (decision: Decision) => {
    for (const check of checks) {
      const { policy, key } = check.request;
      if (policy === decision.policy && countedKey(key) === decision.key) answer(check, decision);
    }
  };
  const requests = checks.map(({ request }) => request);
  await limiter.checkEvery(requests, { each }).then(
    (whole) => (whole.allowed ? undefined : each(whole)),
    (error: unknown) => fail(checks, error),
  );
}

async function findExhausted(limiter: Limiter, alternatives: readonly Question[]): Promise<void> {
  const decisions = await Promise.all(alternatives.map(({ request }) => limiter.peek(request)));
  if (!decisions.some(({ allowed }) => allowed)) return;
  for (const [index, question] of alternatives.entries()) {
    if (decisions[index]!.allowed) continue;
    question.decision = decisions[index];
    question.alternative = "exhausted";
  }
}

function answer(question: Question, decision: Decision): void {
  question.decision = decision;
  question.isDenied = !decision.allowed && question.kind !== "refund";
}

/**
 * Takes the costs above 1 of a denied request, as far as units are left. Envoy may report a cost after the response,
 * and that call looks like any other. If it took nothing, the last units of a limit would never be used up.
 */
export async function chargeDenied(
  limiter: Limiter,
  questions: readonly Question[],
): Promise<void> {
  const isDenied = questions.some((one) => one.isDenied);
  const uncharged = questions.filter((one) => isDenied || one.alternative === "exhausted");
  const costly = uncharged.filter(({ kind, request }) => kind === "check" && request.cost > 1);
  const charges = costly.map(async (question) => {
    const { request, decision = await limiter.peek(request) } = question;
    const cost = Math.min(request.cost, decision.remaining);
    if (cost === 0) return;
    const { remaining, resetAfterMs } = await limiter.check({ ...request, cost });
    if (question.decision !== undefined)
      question.decision = { ...decision, remaining, resetAfterMs };
  });
  await Promise.all(charges);
}
