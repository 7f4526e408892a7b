// Grants leases from memory, for a memory store that several limiters share. Twin of lease() in redis/lua/commands.lua.

import { peek } from "../../algorithms/decide.ts";
import { blockedFor } from "../../algorithms/extras.ts";
import { takeFrom } from "../../algorithms/key-state.ts";
import { computeGrant, DEMAND_US, leftOf, otherHolds, windowLeft } from "../../algorithms/lease.ts";
import { createDecision } from "../../decisions/decision.ts";
import type { LeaseCommand, Outcome } from "../../ports/store.ts";
import { hasBucket, type MemoryKeys } from "./memory-keys.ts";

export function grantLease(keys: MemoryKeys, { part, ask }: LeaseCommand, now: number): Outcome {
  const { policy, key, cost: min } = part;
  for (const back of ask.backs) {
    // Later than that, the ledger may have lost the refunds that the marks depend on.
    if (now - back.takenAt > ask.keepUs && hasBucket(policy)) continue;
    keys.give(part, back, now);
  }
  const [located] = keys.locate([part], now);
  const { state, waits, location, inserted } = located!;
  peek(policy.limits, state, 0, waits);
  const ledger = keys.openLedger(part, now);
  const { node, want, held: unspent = 0, waiting = 0 } = ask;
  const others = otherHolds(ledger.holds, node, now);
  const blockedUs = blockedFor(state);
  const room = blockedUs > 0 ? 0 : Math.max(leftOf(policy.limits, state), 0);
  const units = want > 0 ? computeGrant(room, ask, min, others.demand + want, others.held) : 0;
  const held = unspent + units - (unspent + units < waiting ? 0 : waiting);
  // The hold lasts while units may be given back, or else while the demand counts.
  const keepUs = unspent + units > 0 ? Math.max(ask.keepUs, DEMAND_US) : want > 0 ? DEMAND_US : 0;
  if (keepUs > 0)
    others.kept.push({ kind: "lease", name: node, want, held, at: now, until: now + keepUs });
  keys.ledgers.remember({ ...ledger, holds: others.kept }, keepUs, now);
  const receipt =
    units > 0 ? takeFrom(policy.limits, state, { cost: units }, ledger.refunds) : undefined;
  if (units > 0) location.table.choose(location.slot, policy.choice);
  // The decision shows the wait for the request's cost, after the grant.
  const wait = Math.max(peek(policy.limits, state, min, waits), blockedUs);
  if (inserted && units === 0) location.table.remove(location.slot);
  const lease = {
    units,
    blockedUs,
    heldByOthers: others.held,
    windowLeftUs: windowLeft(policy.limits, state),
    numbers: state.numbers.slice(state.at, state.at + policy.width),
  };
  const decision = createDecision(policy, key, state, {
    cost: min,
    wait,
    waits,
    blockedUs,
    source: "local",
  });
  return { decision, decisions: [decision], done: units > 0, receipts: [receipt], at: now, lease };
}
