// Reads and changes a key's state in a memory store directly, for the fallback that continues a shared store's count.

import type { CompiledLimit } from "../../algorithms/dispatch.ts";
import type { Span } from "../../algorithms/span.ts";
import { chargeSpans } from "../../algorithms/spans.ts";
import type { State } from "../../algorithms/state/state.ts";
import type { Policy } from "../../policy/policy.ts";
import { advanceState } from "./key-steps.ts";
import type { InMemory } from "./memory-store.ts";
import { clearEverything } from "./reset-key.ts";
import { isShared } from "./tables/key-space.ts";
import { stateAt } from "./tables/policy-tables.ts";

/** Returns a copy of a key's state, advanced to the present. */
export function readState(memory: InMemory, policy: Policy, key: string): State {
  const state = memory.keys.read(policy, key, memory.now());
  advanceState(policy, state);
  return state;
}

/** Changes a key's state in place. Does nothing if the memory is so full that the key shares a count with others. */
export function changeState(
  memory: InMemory,
  { policy, key }: { readonly policy: Policy; readonly key: string },
  change: (state: State) => void,
): void {
  const now = memory.now();
  const location =
    memory.keys.findAndConvert(policy, key, now) ??
    memory.commands.steps.add({ policy, key, cost: 0 }, now);
  if (isShared(location)) return;

  const state = stateAt(location, now);
  advanceState(policy, state);
  change(state);
  location.table.recountBytes(location.slot);
}

/** Replaces all units in the state of one limit. */
export function replaceUnits(limit: CompiledLimit, state: State, spans: readonly Span[]): void {
  clearEverything(limit, state);
  chargeSpans(limit, state, spans);
}
