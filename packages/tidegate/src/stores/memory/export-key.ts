// Describes a key in memory in the form in which Redis can add it to its own counts.

import {
  listWindows,
  recordOf,
  withRecord,
} from "../../algorithms/calendar-window/periods/windows.ts";
import { earlierUnitsOf } from "../../algorithms/calendar-window/window-state.ts";
import { spansOf } from "../../algorithms/spans.ts";
import { blockedFor, metadataOf } from "../../algorithms/state/metadata.ts";
import { mapLimits } from "../../algorithms/state/state.ts";
import type { Policy } from "../../policy/policy.ts";
import { advanceState } from "./key-steps.ts";
import type { InMemory } from "./memory-store.ts";
import { stateAt } from "./tables/policy-tables.ts";

/** Returns the choice of a key's last check; undefined if the store lacks the key. */
export function findChoice(memory: InMemory, policy: Policy, key: string): string | undefined {
  const location = memory.keys.findAsStored(policy, key);
  return location && metadataOf(stateAt(location, memory.now())).choice;
}

/** The store must have the key, and converts it to the policy. */
export function exportKey(memory: InMemory, policy: Policy, key: string) {
  const now = memory.now();
  const location = memory.keys.findAndConvert(policy, key, now)!;
  location.table.setChoice(location.slot, policy.choice, now);
  const keyState = stateAt(location, now);
  advanceState(policy, keyState);

  // Units from before a move of the billing day become own ones, but are billed already.
  const record = recordOf(keyState);
  const windows = listWindows(policy.limits, keyState, record.open);
  for (const window of windows) {
    window.open = { ...window.open, recorded: window.open.recorded + earlierUnitsOf(window.state) };
  }

  const { periods } = withRecord(keyState, record, windows);
  const spans = mapLimits(policy.limits, keyState, spansOf);
  return { served: { spans: [spans], now, periods }, blockedUs: blockedFor(keyState) };
}
