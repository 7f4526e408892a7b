// Many overrides in one request, so that a billing system can keep plans in step. It may repeat the request, and never
// lifts a block by accident.

import { isDeepStrictEqual } from "node:util";
import { canonicalKey, invalid, show } from "tidegate/validation";
import { override } from "tidegate-schema";
import { toMs } from "../../base/dates.ts";
import type { Steps } from "../../base/timers.ts";
import type { Change } from "../../node/control/change-log.ts";
import { defineOverride, isPlanOnly } from "../../node/control/definitions.ts";
import { type Authorship, type Edit, subjectOf } from "../../node/control/edits.ts";
import type { LivePolicies } from "../../node/control/live-policies.ts";
import type { BatchResult, OverrideDefinition } from "../../node/resources.ts";
import { readBody } from "./read-edits.ts";

export interface Batch extends Authorship {
  readonly policy: string;
  readonly set?: readonly unknown[] | undefined;
  readonly remove?: readonly string[] | undefined;
  readonly revision: number | undefined;
}

/**
 * Returns the edits for the keys that differ. Adds those that must stay to `conflicts`.
 * @throws ProblemError or TidegateError if an item is invalid.
 */
export function* editsOf(
  { set = [], remove = [], ...by }: Batch,
  policies: LivePolicies,
  nowMs: number,
  conflicts: BatchResult["conflicts"][number][],
): Steps<(Edit & Authorship)[]> {
  const edits: (Edit & Authorship)[] = [];
  const keys = new Set<string>();
  for (const [index, item] of [...set, ...remove].entries()) {
    yield;
    const path = index < set.length ? ["set", index] : ["remove", index - set.length];
    const wanted =
      index < set.length ? readBody(override, item, (inner) => [...path, ...inner]) : undefined;
    const key = wanted?.key ?? (item as string);
    if (keys.has(canonicalKey(key)))
      throw invalid({ path, wrong: `has the key ${show(key)}, which the request has twice` });
    keys.add(canonicalKey(key));
    const value =
      wanted && toMs(wanted.until ?? Number.POSITIVE_INFINITY) > nowMs
        ? defineOverride(wanted)
        : null;
    const found = policies.byName.get(by.policy)?.overrides.get(key);
    const current = found === undefined ? null : defineOverride(found);
    const change = policies.changeOf(by.policy, key);
    if (isDeepStrictEqual(current, value)) continue;
    const edit = {
      kind: "override",
      key,
      value,
      ...by,
      revision: by.revision ?? policies.revision,
      // Only a block gives the key its plan back.
      covers: value === null && !current?.blocked ? null : undefined,
    } as const;
    const reason = current === null ? undefined : whyKept(by, current, change, value === null);
    if (reason === undefined) edits.push(edit);
    // A block that covers the wanted plan is no conflict.
    else if (!isDeepStrictEqual(change?.covers?.after, value))
      conflicts.push({ key, detail: `${subjectOf(edit)} ${reason}.` });
  }
  return edits;
}

/** Without a revision, a batch replaces only plans, and other limits of its own author. */
function whyKept(
  { author, caller, revision }: Omit<Batch, "set" | "remove">,
  current: OverrideDefinition,
  change: Change | undefined,
  isRemoval: boolean,
): string | undefined {
  if (change === undefined && isRemoval) return "is from the configuration file; edit the file";
  const isOwn = change?.author === author && change.caller === caller && !current.blocked;
  if (revision !== undefined || isPlanOnly(current) || isOwn) return undefined;
  const origin = change
    ? `was set by ${change.author}: ${change.summary} (${change.reason})`
    : "is from the configuration file";
  return `${origin}. To replace it, pass the revision that you have seen`;
}
