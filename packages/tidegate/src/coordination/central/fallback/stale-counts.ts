// A node's count from an outage outlasts that outage, or a flapping store would hand out a whole limit with each flap.
// But the store never sees that count, so a reset or refund through another node cannot reach it. Under a yearly quota,
// it would deny the key in every outage for the rest of the year.
//
// So a count becomes *stale* 15 minutes after its last charge, provided that the store has answered since that charge.
// Within one outage, it stays however long that lasts. The Go and Python clients follow the same rule.

import { metadataOf } from "../../../algorithms/state/metadata.ts";
import { Permits } from "../../../algorithms/state/permits.ts";
import type { State } from "../../../algorithms/state/state.ts";
import type { Policy } from "../../../policy/policy.ts";
import type { Part } from "../../../ports/store.ts";
import type { InMemory } from "../../../stores/memory/memory-store.ts";

/** This is the usual window of a limit on logins, so a flapping store cannot weaken such a limit. */
const STALE_AFTER_US = 15 * 60_000_000;

/** Returns when the store last answered in time for a part's key, in microseconds; -Infinity if it never has. */
export type AnsweredAt = (part: Part) => number;

/** Stores the time of a charge with the key's count. */
export function recordCharge(memory: InMemory, { policy, key, cost }: Part): void {
  if (cost === 0 || !mayBecomeStale(policy)) return;

  const location = memory.keys.findAsStored(policy, key);
  location?.table.setChargedAt(location.slot, memory.now());
}

export function dropIfStale(memory: InMemory, part: Part, answeredAt: AnsweredAt): void {
  const { policy, key } = part;
  if (!mayBecomeStale(policy)) return;

  const location = memory.keys.findAsStored(policy, key);
  if (location === undefined) return;

  const state = location.table.stateWithMetadata(location.slot, memory.now());
  const { chargedAt, blockedUntil } = metadataOf(state);
  if (chargedAt === undefined || state.now < chargedAt + STALE_AFTER_US) return;
  if (answeredAt(part) <= chargedAt) return;

  // Blocks and permits have their own ends, and would be lost with the key.
  if (blockedUntil > state.now || holdsPermits(state)) return;
  location.table.remove(location.slot);
}

/** Shorter counts expire by themselves in time. A debt or a sliding window lasts for two windows at most. */
function mayBecomeStale({ limits }: Policy): boolean {
  return limits.some(({ windowUs }) => 2 * windowUs > STALE_AFTER_US);
}

function holdsPermits({ entries = [], now }: State): boolean {
  return entries.some((permits) => permits instanceof Permits && permits.latest() > now);
}
