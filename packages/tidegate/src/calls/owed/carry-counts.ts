// Adds the counts, blocks and closed periods in a memory store to those of a limiter on Redis. The counts arrive like
// the units of an outage. Ids and open reservations stay behind, so a reservation keeps its estimate.

import { KEPT_DAYS, keepsPeriods } from "../../algorithms/calendar-window/periods/retention.ts";
import type { Limiter } from "../../limiter.ts";
import { DAY_US } from "../../platform/time-units.ts";
import type { Policy } from "../../policy/policy.ts";
import { backlogOf } from "../../ports/backlog.ts";
import type { ServedUnits } from "../../ports/store.ts";
import type { StoredKey } from "../../ports/stored-keys.ts";
import { type CallContext, contextOf } from "../call-context.ts";
import { findStoredPart } from "../requests/stored-part.ts";
import { runServed } from "./run-served.ts";

const BATCH_SIZE = 200;

/** stores/memory/export-key.ts describes the methods. */
interface CountSource {
  listKeys(start: string): Iterable<StoredKey>;
  findChoice(policy: Policy, key: string): string | undefined;
  exportKey(policy: Policy, key: string): { served: ServedUnits; blockedUs: number };
}

export interface Move {
  /** Identifies the source. Redis keeps it with each key for as long as the units matter, and takes no key twice. */
  readonly id: string;
  /** The policies that have moved already. */
  readonly carried: readonly string[];
}

/** @throws if Redis fails. */
export async function carryCounts(source: CountSource, limiter: Limiter, { id, carried }: Move) {
  const context = contextOf(limiter);
  const stored = [...source.listKeys("")].filter(({ policy }) => !carried.includes(policy));
  const usesRedis = (name: string) => backlogOf(context.entries.named(name)?.store) !== undefined;
  const policies = [...new Set(stored.map(({ policy }) => policy))];
  const skippedPolicies = policies.filter((name) => !usesRedis(name));

  const keys = stored.filter(({ policy }) => !skippedPolicies.includes(policy));
  if (keys.length > 0) await limiter.ping();
  for (let start = 0; start < keys.length; start += BATCH_SIZE) {
    const batch = keys.slice(start, start + BATCH_SIZE);
    await Promise.all(batch.map((key) => carryKey(context, source, key, id)));
  }
  return { moved: keys.length, movedPolicies: policies.filter(usesRedis), skippedPolicies };
}

async function carryKey(context: CallContext, source: CountSource, stored: StoredKey, id: string) {
  const { key } = stored;
  for (const unit of context.entryOf(stored.policy).units.values()) {
    const choice = source.findChoice(unit, key);
    if (choice === undefined) continue;

    const part = findStoredPart(context, { policy: unit.name, key, choice })!;
    const { served, blockedUs } = source.exportKey(part.policy, key);
    const isBilled = Boolean(served.periods) || part.policy.limits.some(keepsPeriods);
    const ttlUs = served.spans
      .flat(2)
      .reduce(
        (max, { until }) => Math.max(max, Math.ceil(until - served.now)),
        isBilled ? KEPT_DAYS.year * DAY_US : DAY_US,
      );
    await runServed(part, served, { id: id + unit.suffix, ttlUs });
    if (blockedUs > 0) await part.store.run({ kind: "block", part, forUs: blockedUs });
  }
}
