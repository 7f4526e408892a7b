// The events of the history that come from the log of run-time changes.

import type { ChangeLog } from "tidegate-control";
import type { Steps } from "tidegate-control/base";
import type { HistoryEvent } from "../history-resources.ts";

export const MAX_CHANGES = 200;

/** Returns an event for each change in the range. Of more than MAX_CHANGES, it keeps those that arrived last. */
export function* changesIn(
  { changes }: ChangeLog,
  { from, to }: { readonly from: string; readonly to: string },
  { isShown, showsKeys }: { isShown: (policy: string) => boolean; showsKeys: boolean },
): Steps<HistoryEvent[]> {
  const events: HistoryEvent[] = [];
  for (let index = changes.length - 1; index >= 0 && events.length < MAX_CHANGES; index -= 1) {
    const { at, kind, policy, key, summary, author, revision } = changes[index]!;
    // Each node records its reloads in the history itself.
    if (kind !== "reload" && at >= from && at < to && isShown(policy)) {
      const keyName = showsKeys ? key : "a key";
      const target = key === undefined ? policy : `${keyName} in ${policy}`;
      const text = `User ${author} changed ${target}: ${summary} (#${revision}).`;
      events.push({ at, kind: "change", policy, text });
    }
    yield;
  }
  return events.reverse();
}
