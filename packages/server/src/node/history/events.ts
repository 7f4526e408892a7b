// The events of a range, from the spans of the nodes and the log of changes.

import { type ChangeLog, MINUTE_MS, type Span } from "tidegate-control";
import { type Steps, toIso } from "tidegate-control/base";
import type { HistoryEvent } from "../history-resources.ts";

/** A node writes at least once a minute. */
const SILENT_MS = 3 * MINUTE_MS;
/** Starts and stops of one application with shorter pauses are one deployment. */
const DEPLOYMENT_MS = 2 * MINUTE_MS;
export const MAX_CHANGES = 200;

interface NodeMove {
  readonly atMs: number;
  readonly node: string;
  readonly verb: "started" | "stopped" | "went silent";
}

/** Up to `knownMs`, `spans` has the latest state of each span. */
export function findEvents(
  spans: readonly Span[],
  { fromMs, knownMs, nowMs }: Record<"fromMs" | "knownMs" | "nowMs", number>,
): { events: HistoryEvent[]; silent: string[] } {
  const moves: NodeMove[] = [];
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
      moves.push({ atMs: span.atMs, node, verb: "started" });
      if (until) moves.push({ atMs: seenMs, node, verb: isOver ? "stopped" : "went silent" });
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
  const shown = moves.filter(({ atMs }) => atMs >= fromMs).sort((a, b) => a.atMs - b.atMs);
  const silent = shown.filter(({ verb }) => verb === "went silent").map(({ node }) => node);
  return { events: [...findDeployments(shown), ...events], silent };
}

function* findDeployments(moves: readonly NodeMove[]): Generator<HistoryEvent> {
  // The process of an application is named "shop@host:pid".
  for (const [application, rest] of Map.groupBy(moves, ({ node }) => /^(.+?)@/.exec(node)?.[1])) {
    while (rest.length > 0) {
      const last = rest.findIndex(
        ({ atMs }, index) => (rest[index + 1]?.atMs ?? Infinity) - atMs > DEPLOYMENT_MS,
      );
      const group = rest.splice(0, last + 1);
      const { atMs, node, verb } = group[0]!;
      const counts = Array.from(
        Map.groupBy(group, (move) => move.verb),
        ([done, { length }]) => `${length} ${done}`,
      );
      const event = { at: toIso(atMs), kind: "node" } as const;
      if (group.length === 1) yield { ...event, node, text: `Node ${node} ${verb}.` };
      else
        yield {
          ...event,
          text: `${application ? `Processes of ${application}` : "Nodes"}: ${counts.join(", ")}.`,
        };
    }
  }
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
