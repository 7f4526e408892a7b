// Lists all that a key has: its own layers, and those of each pattern and IP range that matches it.

import { defineOverride, overrideSetBy, splitOverride, untilOf } from "tidegate-control";
import type { OverrideEntry } from "../resources.ts";
import type { ServiceNode } from "../service-node.ts";
import { showOverride } from "./policy-list.ts";

/** The most specific match comes first. Returns undefined if there is none. */
export function listLayers(
  { control: { policies, changes }, sharedClock }: ServiceNode,
  { policy, key }: { readonly policy: string; readonly key: string },
): OverrideEntry[] | undefined {
  const nowMs = sharedClock.nowMs();
  const live = policies.byName.get(policy)!;

  const layers = live.overrides.findAll(key, 1_000 * nowMs).flatMap(({ options: match }) => {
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
  if (layers.length === 0) return undefined;
  return layers.map(({ override, change }) => showOverride(policies, policy, override, { change }));
}
