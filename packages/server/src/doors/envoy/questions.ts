// Turns the descriptors of a request into questions for the limiter, by the rules of their domain.

import type { Limit, Limiter } from "tidegate";
import { messageOf, requestError } from "tidegate/validation";
import { enforcesOwnLimit } from "../own-limits.ts";
import type { DescriptorCall } from "./ask-limiter.ts";
import { keyOf } from "./descriptor-key.ts";
import type { DescriptorRule, Domain } from "./envoy-settings.ts";
import type { Descriptor, RateLimitRequest } from "./read-request.ts";
import { findRule, type RuleTree } from "./rule-tree.ts";
import { UNITS, windowOf } from "./units.ts";

export interface IndexedDomain extends Domain {
  readonly tree: RuleTree;
}

/** Receives the descriptors that are not counted as Envoy asks. */
export interface Misses {
  noRule(): void;
  ignoredOverride(reason: string): void;
}

/** Returns a question for each descriptor, in order; undefined for a descriptor without a limit. */
export function questionsOf(
  request: RateLimitRequest,
  domain: IndexedDomain,
  misses: Misses,
  limiter: Limiter,
): (DescriptorCall | undefined)[] {
  let replaced: string[] | undefined;
  let overrides: DescriptorCall[] | undefined;
  const questions = request.descriptors.map((descriptor) => {
    descriptor.cost ??= request.cost;
    try {
      if (descriptor.limit !== undefined) {
        const question = overrideOf(descriptor, domain, limiter);
        overrides ??= [];
        overrides.push(question);
        return question;
      }
    } catch (error) {
      misses.ignoredOverride(messageOf(error));
    }
    const found = findRule(domain.tree, descriptor.entries);
    if (found === undefined) return void misses.noRule();
    const { policy, replaces, alternative } = found.rule;
    if (replaces !== undefined) {
      replaced ??= [];
      replaced.push(...replaces);
    }
    if (policy === undefined) return undefined;
    const question = questionOf(descriptor, policy, found.key, found.rule);
    if (alternative === true) question.alternative = "open";
    return question;
  });
  if (overrides !== undefined) useLowestOverrides(questions.filter((one) => one !== undefined));
  if (replaced === undefined) return questions;
  return questions.map((one) =>
    one && replaced!.includes(one.request.policy) && !overrides?.includes(one) ? undefined : one,
  );
}

/** Questions with the same policy and key share a count, so they need the same limit. */
function useLowestOverrides(questions: readonly DescriptorCall[]): void {
  const groups = Map.groupBy(questions, ({ request }) => `${request.policy} ${request.key}`);
  for (const same of groups.values()) {
    const lists = same.flatMap(({ request }) => (request.limits ? [request.limits] : []));
    if (lists.length === 0) continue;
    const limits = lists.reduce((a, b) => (unitsOf(a) <= unitsOf(b) ? a : b));
    for (const one of same) one.request = { ...one.request, limits };
  }
}

/** The limit of an override is a window, so it has `limit`. */
function unitsOf([window]: readonly Limit[]): number {
  return (window as Extract<Limit, { limit: number }>).limit;
}

function questionOf(
  { cost, isRefund }: Descriptor,
  policy: string,
  key: string,
  { plan, unit }: Pick<DescriptorRule, "plan" | "unit"> = {},
): DescriptorCall {
  const kind = isRefund ? "refund" : cost === 0 ? "peek" : "check";
  // A peek asks whether a unit is left.
  const hits = kind === "peek" ? 1 : cost!;
  const request = { policy, key, cost: unit === undefined ? hits : { [unit]: hits }, plan };
  return { kind, request, hits, decision: undefined, isDenied: false, alternative: undefined };
}

/** Returns the count of the descriptor's rule, if that is one enforced fixed window of this length. */
function countOfRule(
  { entries }: Descriptor,
  tree: RuleTree,
  windowMs: number,
  limiter: Limiter,
): { policy: string; key: string; name?: string } | undefined {
  const found = findRule(tree, entries);
  const { policy, plan, unit } = found?.rule ?? {};
  if (policy === undefined || (plan ?? unit) !== undefined) return undefined;
  // A rule with a limit of 0 blocks "*". So it has no limit here, and does not deny the limits that Envoy sends.
  const { shadow, limits } = limiter.describe(policy, "*");
  const [limit, second] = limits;
  if (shadow || second || limit?.algorithm !== "fixed-window") return undefined;
  return limit.windowMs === windowMs ? { policy, key: found!.key, name: limit.name } : undefined;
}

/** @throws TidegateError if the domain or its policy accepts no overrides, or if the limit is invalid. */
function overrideOf(
  descriptor: Descriptor,
  { overridePolicy, shareCounts, tree }: IndexedDomain,
  limiter: Limiter,
): DescriptorCall {
  const { requests, unit: code, multiplier } = descriptor.limit!;
  const unit = UNITS.find((one) => one.code === code);
  if (overridePolicy === undefined)
    throw requestError(
      "overridePolicy",
      "set in the domain, to a policy without gossip",
      overridePolicy,
    );
  if (unit === undefined) throw requestError("unit", "a unit from SECOND to YEAR", code);
  const window = windowOf(unit, multiplier);
  const windowMs = 1_000 * unit.seconds * multiplier;
  const { policy, key, name } = (shareCounts &&
    countOfRule(descriptor, tree, windowMs, limiter)) || {
    policy: overridePolicy,
    // With the window, so that equal entries can have one limit per second and another per day.
    key: keyOf([...descriptor.entries.flatMap(({ key, value }) => [key, value]), window]),
  };
  const question = questionOf(descriptor, policy, key);
  const limits: Limit[] = [
    { algorithm: "fixed-window", limit: requests || 1, window, ...(name && { name }) },
  ];
  const request = { ...question.request, limits };
  const isEnforced = enforcesOwnLimit(limiter, request);
  // The limiter has no limit of 0. A peek that is already denied never reaches it.
  if (requests === 0 && isEnforced && !descriptor.isRefund)
    return { ...question, kind: "peek", isDenied: true, hasNoUnits: true };
  return { ...question, request };
}
