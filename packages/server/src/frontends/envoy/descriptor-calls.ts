// Turns the descriptors of a request into questions for the limiter, by the rules of their domain.

import type { Limit, Limiter } from "tidegate";
import { requestError } from "tidegate/internal/options";
import { messageOf } from "tidegate/internal/platform";
import type { DescriptorCall } from "./ask-limiter.ts";
import { buildDescriptorKey } from "./descriptor-key.ts";
import type { Domain } from "./envoy-settings.ts";
import type { Descriptor, RateLimitRequest } from "./read-request.ts";
import { findRule, type RuleTree } from "./rule-tree.ts";
import { UNITS, windowOf } from "./units.ts";

export interface IndexedDomain extends Domain {
  readonly tree: RuleTree;
}

/** Receives the descriptors that are not counted as Envoy asks. */
export interface Misses {
  noRule(name: string, domain: IndexedDomain, entries: Descriptor["entries"]): void;
  ignoredOverride(reason: string): void;
}

/** Returns a question for each descriptor, in order; undefined for a descriptor without a limit. */
export function buildQuestions(
  request: RateLimitRequest,
  domain: IndexedDomain,
  misses: Misses,
  limiter: Limiter,
): (DescriptorCall | undefined)[] {
  let replaced: string[] | undefined;
  let overrides: DescriptorCall[] | undefined;
  const questions = request.descriptors.map((descriptor) => {
    const kind = kindOf(descriptor, request, domain);
    descriptor.cost ??= request.cost;
    try {
      if (descriptor.limit !== undefined) {
        const question = buildOverrideQuestion(descriptor, kind, domain, limiter);
        overrides ??= [];
        overrides.push(question);
        return question;
      }
    } catch (error) {
      misses.ignoredOverride(messageOf(error));
    }
    const found = findRule(domain.tree, descriptor.entries);
    if (found === undefined) return void misses.noRule(request.domain, domain, descriptor.entries);
    const { policy, plan, unit, replaces, alternative } = found.rule;
    if (replaces !== undefined) {
      replaced ??= [];
      replaced.push(...replaces);
    }
    if (policy === undefined) return undefined;
    const question = buildQuestion(descriptor, kind, { policy, key: found.key, plan, unit });
    if (alternative === true) question.alternative = "open";
    return question;
  });
  if (overrides !== undefined)
    useLowestOverrides(questions.filter((question) => question !== undefined));
  if (replaced === undefined) return questions;
  return questions.map((question) =>
    question && replaced!.includes(question.request.policy) && !overrides?.includes(question)
      ? undefined
      : question,
  );
}

/** Questions with the same policy and key share a count, so they need the same limit. */
function useLowestOverrides(questions: readonly DescriptorCall[]): void {
  const groups = Map.groupBy(questions, ({ request }) => `${request.policy} ${request.key}`);
  for (const same of groups.values()) {
    const lists = same.flatMap(({ request }) => (request.limits ? [request.limits] : []));
    if (lists.length === 0) continue;
    const limits = lists.reduce((a, b) => (unitsOf(a) <= unitsOf(b) ? a : b));
    for (const question of same) question.request = { ...question.request, limits };
  }
}

/** The limit of an override is a window, so it has `limit`. */
function unitsOf([window]: readonly Limit[]): number {
  return (window as Extract<Limit, { limit: number }>).limit;
}

type QuestionKind = DescriptorCall["kind"];

/** Envoy names each cost that it reports after a response. Only the default cost of 1 is surely that of a request. */
function kindOf(
  { cost, isRefund }: Descriptor,
  request: RateLimitRequest,
  { chargeDenied }: Domain,
): QuestionKind {
  if (isRefund) return "refund";
  if (cost === 0) return "peek";
  return chargeDenied && (cost !== undefined || request.cost > 1) ? "charge" : "check";
}

/** The count that a descriptor uses. */
interface DescriptorCount {
  readonly policy: string;
  readonly key: string;
  readonly plan?: string | undefined;
  readonly unit?: string | undefined;
}

function buildQuestion(
  descriptor: Descriptor,
  kind: QuestionKind,
  { policy, key, plan, unit }: DescriptorCount,
): DescriptorCall {
  const hits = descriptor.cost!;
  // A peek asks whether a unit is left.
  const units = kind === "peek" ? 1 : hits;
  const request = { policy, key, cost: unit === undefined ? units : { [unit]: units }, plan };
  return { kind, request, hits, decision: undefined, isDenied: false, alternative: undefined };
}

/**
 * Returns the count for a limit that Envoy sends. With `shareCounts`, that is the count of the descriptor's rule, if it
 * is one fixed window of this length. It is in shadow mode if the rule is.
 */
function countOfOverride(
  { entries }: Descriptor,
  { window, windowMs }: { window: string; windowMs: number },
  { overridePolicy, shadowOverridePolicy, shareCounts, tree }: IndexedDomain,
  limiter: Limiter,
): DescriptorCount & { name?: string } {
  const found = shareCounts || shadowOverridePolicy ? findRule(tree, entries) : undefined;
  const { policy, plan, unit } = found?.rule ?? {};
  const description = policy === undefined ? undefined : limiter.describe(policy);
  const [limit, second] = description?.limits ?? [];
  const isSame = limit?.algorithm === "fixed-window" && limit.windowMs === windowMs && !second;
  if (shareCounts && isSame && (plan ?? unit) === undefined)
    return { policy: policy!, key: found!.key, name: limit.name };
  return {
    policy: (description?.shadow && shadowOverridePolicy) || overridePolicy!,
    // With the window, so that equal entries can have one limit per second and another per day.
    key: buildDescriptorKey([...entries.flatMap(({ key, value }) => [key, value]), window]),
  };
}

/** @throws TidegateError if the domain or its policy accepts no overrides, or if the limit is invalid. */
function buildOverrideQuestion(
  descriptor: Descriptor,
  kind: QuestionKind,
  domain: IndexedDomain,
  limiter: Limiter,
): DescriptorCall {
  const { requests, unit: code, multiplier } = descriptor.limit!;
  const unit = UNITS.find((candidate) => candidate.code === code);
  if (domain.overridePolicy === undefined)
    throw requestError(
      "overridePolicy",
      "set in the domain, to a policy without gossip",
      undefined,
    );
  if (unit === undefined) throw requestError("unit", "a unit from SECOND to YEAR", code);
  const window = windowOf(unit, multiplier);
  const windowMs = 1_000 * unit.seconds * multiplier;
  const { name, ...count } = countOfOverride(descriptor, { window, windowMs }, domain, limiter);
  const question = buildQuestion(descriptor, kind, count);
  const limits: Limit[] = [
    { algorithm: "fixed-window", limit: requests, window, ...(name && { name }) },
  ];
  const request = { ...question.request, limits };
  // This throws for an invalid limit, while the descriptor can still fall back to its rule.
  limiter.describe(count.policy, undefined, request);
  return { ...question, request };
}
