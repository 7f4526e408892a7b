// The terms on which a node gives credit under the coordination "hybrid". A key's *credit* is the units that the node
// may allow before the shared store has counted them. Those units are a *debt* until the node sends them to the store
// as a *payment*, or until time forgives them. docs/design/credit.md has the reasons for these rules.

import type { Policy } from "../../policy/policy.ts";
import {
  computeCreditRate,
  computeMaxCredit,
  slowestRateOf,
} from "../../policy/shares/credit-share.ts";

/** This credit is enough to keep quiet keys away from the store. */
export const USEFUL_CREDIT = 5;
/** Limits are long if they need more than this to refill. */
const LONG_REFILL_US = 60_000_000;

// The usual `intervalMs`, `backoffUs` and `freshUs`. A short window or a large cluster changes them.
const INTERVAL_MS = 100;
const BACKOFF_US = 900_000;
const FRESH_US = 2_000_000;
/** A backoff must be short beside the limit's window, or a key would stay denied after its units are back. */
const MAX_BACKOFF_SHARE = 0.25;
/** With `minCredit`, a larger cluster stretches its times, so that it calls the store as often as this many nodes. */
const USUAL_NODES = 5;

/** The terms follow from a policy and the number of nodes. */
export interface CreditTerms {
  readonly nodes: number;
  /** The units that a key may owe on each node. */
  readonly maxCredit: number;
  /** The units of a debt that time forgives in each microsecond. */
  readonly forgivenPerUs: number;
  /** Whether time would need so long to forgive a debt that the store must count it, as under a daily limit. */
  readonly isLong: boolean;
  /**
   * Under long limits, the uptime in which a node earns its base credit; otherwise 0. Time forgives nothing meanwhile.
   * Otherwise the same uptime would count twice, and short jobs could each leave twice their share unpaid.
   */
  readonly warmUpUs: number;
  /** A due payment is sent within this time. */
  readonly intervalMs: number;
  /** A refused payment is tried again after this time. */
  readonly backoffUs: number;
  /** The backoff after a further refusal, which shows that other nodes take the units too. */
  readonly longBackoffUs: number;
  /** A node repeats a refusal for this long. It then asks the store, since another node may have reset the key. */
  readonly freshUs: number;
}

const latestTerms = new WeakMap<Policy, CreditTerms>();

/** Returns the same object until the number of nodes changes, so that all accounts of a policy share it. */
export function computeCreditTerms(policy: Policy, nodes: number): CreditTerms {
  const latest = latestTerms.get(policy);
  if (latest?.nodes === nodes) return latest;

  const terms = createTerms(policy, nodes);
  latestTerms.set(policy, terms);
  return terms;
}

function createTerms(policy: Policy, nodes: number): CreditTerms {
  const maxCredit = computeMaxCredit(policy, nodes);
  const forgivenPerUs = computeCreditRate(policy, nodes);

  const refillUs = Math.round(policy.maxCost / slowestRateOf(policy));
  const isLong = refillUs > LONG_REFILL_US;
  const hasWarmUp = isLong && maxCredit > 0;

  const shortestWindowUs = Math.min(...policy.limits.map(({ windowUs }) => windowUs));
  const backoffUs = Math.min(BACKOFF_US, MAX_BACKOFF_SHARE * shortestWindowUs);
  // With 20 nodes, each pays every 400 ms instead of 100. Only the backoff after a first refusal is not stretched.
  const stretch = policy.minCredit > 0 ? Math.max(nodes / USUAL_NODES, 1) : 1;

  return {
    nodes,
    maxCredit,
    forgivenPerUs,
    isLong,
    warmUpUs: hasWarmUp ? Math.min(maxCredit, USEFUL_CREDIT) / forgivenPerUs : 0,
    intervalMs: Math.round(stretch * INTERVAL_MS),
    backoffUs,
    longBackoffUs: Math.min(stretch * backoffUs, shortestWindowUs),
    freshUs: stretch * FRESH_US,
  };
}
