// The events of a range, from the spans of the nodes and the log of changes.

import { type ChangeLog, MINUTE_MS, type Span } from "tidegate-control";
import { type Steps, toIso } from "tidegate-control/base";
import type { HistoryEvent } from "../history-resources.ts";

/** A node writes at least once a minute. */
const SILENT_MS = 3 * MINUTE_MS;
export const MAX_CHANGES = 200;

/** Up to `knownMs`, `spans` has the latest state of each span. */
export function eventsOf(
  spans: readonly Span[],
  { knownMs, nowMs }: Record<"knownMs" | "nowMs", number>,
): HistoryEvent[] {
  const events: HistoryEvent[] = [];
  let outage: HistoryEvent | undefined;
  for (const span of spans.toSorted((a, b) => a.atMs - b.atMs)) {
    const { kind, node, reason, isOver, seenMs } = span;
    const at = toIso(span.atMs);
    // The end of an outage may be in a step after the range.
    const isPast = seenMs < (kind === "outage" ? nowMs : knownMs) - SILENT_MS;
    const until = isOver || isPast ? toIso(seenMs) : undefined;
    if (kind === "reload") {
      events.push({ at, kind, node, text: `Node ${node} applied a new configuration.` });
    } else if (kind === "loss") {
      events.push({ at, kind, node, text: `Node ${node} found that counts were lost: ${reason}.` });
    } else if (kind === "node") {
      events.push({ at, kind, node, text: `Node ${node} started.` });
      const end = isOver ? "stopped" : "went silent: it crashed, or cannot write its history";
      if (until) events.push({ at: until, kind, node, text: `Node ${node} ${end}.` });
    } else if (outage !== undefined && at <= (outage.until ?? at)) {
      // Several nodes see the same outage.
      outage.node = undefined;
      outage.until = until && outage.until && (until > outage.until ? until : outage.until);
    } else {
      outage = {
        at,
        until,
        kind,
        node,
        text: `Redis did not answer${reason ? `: ${reason}` : ""}.`,
      };
      events.push(outage);
    }
  }
  return events;
}

/** Returns the changes that arrived last, at most MAX_CHANGES. */
export function* changesIn(
  { changes }: ChangeLog,
  { from, to }: { readonly from: string; readonly to: string },
  isShown: (policy: string) => boolean,
  namesKeys: boolean,
): Steps<HistoryEvent[]> {
  const events: HistoryEvent[] = [];
  for (let index = changes.length - 1; index >= 0 && events.length < MAX_CHANGES; index -= 1) {
    const { at, policy, key, summary, author, revision } = changes[index]!;
    if (at >= from && at < to && isShown(policy)) {
      const part = key === undefined ? "" : `${namesKeys ? key : "a key"} in `;
      const text = `User ${author} changed ${part}${policy}: ${summary} (#${revision}).`;
      events.push({ at, kind: "change", policy, text });
    }
    yield;
  }
  return events.reverse();
}
