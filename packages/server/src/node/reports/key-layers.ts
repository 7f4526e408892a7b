// Lists all that a key has: its own layers, and those of each pattern and IP range that matches it.

import { canonicalKey, markExact } from "tidegate/internal/options";
import { defineOverride, overrideSetBy, splitOverride, untilOf } from "tidegate-control";
import type { OverrideEntry } from "../resources.ts";
import type { ServiceNode } from "../service-node.ts";
import { showOverride } from "./policy-list.ts";

/** The most specific match comes first, and lifted blocks come last. Returns undefined if there is none. */
export function listLayers(
  { control: { policies, changes }, sharedClock }: ServiceNode,
  { policy, key }: { readonly policy: string; readonly key: string },
): OverrideEntry[] | undefined {
  const nowMs = sharedClock.nowMs();
  const live = policies.byName.get(policy)!;

  const matches = live.overrides.findAll(key, 1_000 * nowMs).map(({ options }) => options);

  const layers = matches.flatMap((match) => {
    const changed = changes.log
      .allLayersOf(policy, match.key, nowMs)
      .map((change) => ({ override: live.adaptOverride(overrideSetBy(change), change), change }));
    const written = live.overrides
      .writtenOf(match.key)
      .filter(({ options }) => untilOf(options) > nowMs)
      .flatMap(({ options }) => splitOverride(defineOverride(options)))
      .map((part) => ({ override: { key: match.key, ...part }, change: undefined }));
    return [...changed, ...written];
  });
  const shown = layers.map(({ override, change }) =>
    showOverride(policies, policy, override, { change }),
  );

  // A key whose entry has nothing but the lifted block is not among the matches.
  const ownKey = policies.hashOverrideKey(policy, markExact(key));
  const keys = new Set([ownKey, ...matches.map((match) => match.key)].map(canonicalKey));
  for (const liftedKey of keys) {
    const change = policies.findLift(policy, liftedKey);
    if (change === undefined) continue;
    const entry = showOverride(policies, policy, overrideSetBy(change), { change });
    shown.push({ ...entry, blocked: false });
  }
  return shown.length > 0 ? shown : undefined;
}
