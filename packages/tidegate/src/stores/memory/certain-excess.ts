// Decides whether a denial may start a block: docs/design/algorithms.md. Lua twin:
// redis/lua/certain-excess.lua.

import { consumed } from "../../algorithms/dispatch.ts";
import { HELD_RETRY_US, heldOf, MAX_HOLDS, startOf, takesBack } from "../../algorithms/holds.ts";
import { mapLimits } from "../../algorithms/state.ts";
import { countOf } from "../../algorithms/window-count.ts";
import type { Part } from "../../ports/store.ts";
import type { Located, MemoryKeys } from "./memory-keys.ts";

/**
 * Returns whether a part has certainly exceeded a limit. A denial that rests on an estimate or on held units is only
 * added to a tally, so that a flood still becomes a certain excess.
 */
export function recordDenial(keys: MemoryKeys, part: Part, found: Located): boolean {
  const { policy, cost } = part;
  const { now } = found.state;
  return mapLimits(policy.limits, found.state, (limit, state) => {
    if (limit.soft || found.waits[state.index] === 0) return false;
    if (!takesBack(limit)) return true;
    const held = heldOf(keys.holdsOf(part, now), now, startOf(limit, state));
    if (held > 0 && consumed(limit, state) - held + cost <= limit.limit) {
      // The cost may be an estimate too, so this counts requests.
      const tally = { name: `held${state.index}`, windowUs: HELD_RETRY_US, min: 0, amount: 1 };
      return addToTally(keys, part, tally, now) > limit.limit;
    }
    if (limit.algorithm !== "sliding-window") return true;
    const spent = Math.max(countOf(state) - held, 0);
    if (spent + cost > limit.limit) return true;
    // The units that were allowed since the last denial are not added: they may have been its retry.
    const tally = {
      name: `sent${state.index}`,
      windowUs: limit.windowUs,
      min: spent,
      amount: cost,
    };
    return addToTally(keys, part, tally, now) > limit.limit;
  }).includes(true);
}

/** Raises the tally of a clock-aligned window to `min`, adds `amount`, and returns it. */
function addToTally(
  keys: MemoryKeys,
  part: Part,
  { name, windowUs, min, amount }: { name: string; windowUs: number; min: number; amount: number },
  now: number,
): number {
  const ledger = keys.openLedger(part, now);
  const at = now - (now % windowUs);
  const until = at + windowUs;
  const last = ledger.holds.find((hold) => hold.name === name && hold.at === at);
  const want = Math.max(last?.until === until ? last.want : 0, min) + amount;
  const holds = ledger.holds.filter((hold) => hold.name !== name && hold.until > now);
  if (holds.length < MAX_HOLDS) holds.push({ kind: "tally", name, want, held: 0, at, until });
  keys.ledgers.remember({ ...ledger, holds }, until - now, now);
  return want;
}
