// The terms on which a node gives credit. They follow from the policy and the number of nodes.

import type { Policy } from "../../policy/policy.ts";
import {
  computeCreditRate,
  computeMaxCredit,
  slowestRateOf,
} from "../../policy/shares/credit-share.ts";

/** Limits count as long if forgiving the whole overshoot takes longer than this. */
const LONG_US = 60_000_000;
/** A due payment is sent within this time. */
const INTERVAL_MS = 100;
/** A refused payment is tried again after this time, or after a quarter of the shortest window. */
const BACKOFF_US = 900_000;
/** An older denial needs the store's confirmation, because another node may have reset the key. */
const FRESH_US = 2_000_000;
/**
 * With `minCredit`, larger clusters stretch their intervals, so that they call the store as often as this many nodes.
 */
const USUAL_NODES = 5;
/** This credit is enough to keep quiet keys away from the store. */
export const USEFUL_CREDIT = 5;

export interface CreditTerms {
  readonly nodes: number;
  /** The units that a key may owe on each node. */
  readonly maxCredit: number;
  readonly forgivenPerUs: number;
  /** Whether debts would last so long that the store must count them: docs/design/credit.md. */
  readonly isLong: boolean;
  /**
   * Under long limits, the uptime in which a node earns its base credit; otherwise 0. Time forgives nothing meanwhile.
   * If it did both, each job in a row could leave twice its share of the overshoot unpaid.
   */
  readonly warmUpUs: number;
  /** The time within which a due payment is sent. */
  readonly intervalMs: number;
  /** The time after which a refused payment is tried again. */
  readonly backoffUs: number;
  /** The same after a further refusal, which shows that other nodes take the units too. */
  readonly longBackoffUs: number;
  /** How long a denial holds without the store's confirmation. */
  readonly freshUs: number;
}

/** The accounts of a policy share one object. */
const latest = new WeakMap<Policy, CreditTerms>();

export function computeCreditTerms(policy: Policy, nodes: number): CreditTerms {
  const known = latest.get(policy);
  if (known?.nodes === nodes) return known;
  const { limits, minCredit, maxCost } = policy;
  const shortestUs = Math.min(...limits.map(({ windowUs }) => windowUs));
  const stretch = minCredit > 0 ? Math.max(nodes / USUAL_NODES, 1) : 1;
  const backoffUs = Math.min(BACKOFF_US, shortestUs / 4);
  const maxCredit = computeMaxCredit(policy, nodes);
  const forgivenPerUs = computeCreditRate(policy, nodes);
  const isLong = Math.round(maxCost / slowestRateOf(policy)) > LONG_US;

  const terms = {
    nodes,
    maxCredit,
    forgivenPerUs,
    isLong,
    warmUpUs: isLong && maxCredit > 0 ? Math.min(maxCredit, USEFUL_CREDIT) / forgivenPerUs : 0,
    intervalMs: Math.round(stretch * INTERVAL_MS),
    backoffUs,
    longBackoffUs: Math.min(stretch * backoffUs, shortestUs),
    freshUs: stretch * FRESH_US,
  };
  latest.set(policy, terms);
  return terms;
}

/**
 * Returns the base credit: the units that a node allows any key without an answer of the store.
 *
 * A process that ends may take its debts with it, so the next one must not begin with the whole credit. It earns
 * credit at the rate at which time forgives debts. Under short limits, it starts with a few units. Under long limits,
 * it starts with none and stops at five, because the other nodes may not see these units for hours.
 */
export function computeBaseCredit(policy: Policy, terms: CreditTerms, uptimeUs: number): number {
  const earned = terms.forgivenPerUs * uptimeUs;
  const units = terms.isLong
    ? Math.min(earned, USEFUL_CREDIT)
    : Math.max(earned, USEFUL_CREDIT, policy.minCredit);
  return Math.min(Math.floor(units), terms.maxCredit);
}
