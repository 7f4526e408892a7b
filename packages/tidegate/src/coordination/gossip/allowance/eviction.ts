// Makes room when gossip's memory is full, by evicting the records of active keys: those that get requests on this
// node. A record has the key's demand (its rate of requests), and its unpublished units: those that the store has
// counted, but that the peers cannot get yet. Both are lost, so the victim is the cheapest of a few random keys.

import { withoutUnit } from "../../../ports/parts.ts";
import type { InternalTelemetry } from "../../../ports/telemetry.ts";
import { createAvailability, smallestLimit } from "../counts/availability.ts";
import type { ActiveKey } from "../counts/counted-key.ts";
import type { NodeContext } from "../counts/node-context.ts";

/** The number of random keys that an eviction compares. */
const EVICTION_SAMPLES = 16;
/** Sampling stops early at a key without unpublished units, if its loss is below this fraction of its limit. */
const SMALL_LOSS_FRACTION = 0.01;

/** Evicts active keys until there is room. Their counts stay in the store, but no peer gets the unpublished units. */
export function evictKeys(context: NodeContext, telemetry?: InternalTelemetry): void {
  const { keys } = context;
  while (keys.budget.isFull) {
    const index = chooseVictim(context);
    const victim = keys.active[index]!;
    if (victim.unpublished !== 0) {
      telemetry?.count?.("memory_evictions", withoutUnit(victim.counted.policyName));
    }
    keys.evict(index);
  }
}

/** Samples a few active keys, and returns the index of the one that is cheapest to lose. */
function chooseVictim(context: NodeContext): number {
  const { active } = context.keys;
  let victim = 0;
  let minLoss = Number.POSITIVE_INFINITY;

  for (let sample = 0; sample < EVICTION_SAMPLES; sample += 1) {
    const index = Math.floor(context.random.next() * active.length);
    const loss = estimateLoss(active[index]!, context);
    if (loss < minLoss) {
      victim = index;
      minLoss = loss;
    }

    const isGoodEnough = minLoss < SMALL_LOSS_FRACTION && active[victim]!.unpublished === 0;
    if (isGoodEnough) break;
  }
  return victim;
}

/**
 * Returns the cost of evicting a key, as a fraction of its limit: its recent demand, plus its count if some of its
 * units are unpublished.
 */
function estimateLoss(key: ActiveKey, { store, policyOf, horizonUs }: NodeContext): number {
  const policy = policyOf(key.counted);
  if (policy === undefined) return 0;

  const limit = Math.max(smallestLimit(policy), 1);
  const recentUnits = (key.demand.unitsPerSecond * horizonUs) / 1_000_000;
  const demandFraction = recentUnits / limit;
  if (key.unpublished === 0) return demandFraction;

  const availability = createAvailability();
  store.measureAvailability(policy, key.counted, 0, availability);
  return demandFraction + 1 - availability.remaining / limit;
}
