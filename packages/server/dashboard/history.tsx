// The traffic and the events of a page's time range.

import type { History, HistoryEvent } from "../src/node/history-resources.ts";
import { useResource } from "./api.ts";
import { isFault, outagesFirst } from "./chart.tsx";
import { Card, PolicyLink, ProblemNotice, Rows } from "./components.tsx";
import { duration, localTime, withLocalTimes } from "./format.ts";
import { around, currentRange, lastMinutes, RangePicker, withRange } from "./range.tsx";
import { useService } from "./service.ts";

export type Past = ReturnType<typeof useHistory>;

/** "Now" on a page with charts. The history has steps of ten seconds for a little longer than this. */
export const CHART_MINUTES = 15;

/** Without a range, `traffic` is that of the last minute, and `history` that of the last `liveMinutes`. */
export function useHistory(
  filter: { policy?: string; key?: string; search?: string } = {},
  liveMinutes = 60,
) {
  const { status, version } = useService();
  const range = currentRange();

  const query = new URLSearchParams({
    ...filter,
    ...(range ?? lastMinutes(liveMinutes)),
    fine: "true",
  });

  const { data: history, problem } = useResource<History>(`history?${query}`, version, 10_000);
  const span = history ? `from ${localTime(history.from)} to ${localTime(history.to)}` : "…";
  const step = duration(history?.stepMs ?? 60_000).replace("60 s", "minute");

  return {
    history,
    problem,
    isLive: range === undefined,
    liveMinutes,
    isHashed: range !== undefined && history?.keys === "hashed",
    traffic: range ? (history?.policies ?? []) : status.traffic,
    isPartial: range ? !history?.isOn || history.gaps.length > 0 : status.unknownNodes.length > 0,
    note: range ? `Traffic ${span}` : "Traffic of the last minute",
    perStep: `per ${step}${history?.gaps.length ? ", partly unknown" : ""}`,
  };
}

const KEY_SETTINGS = {
  plain: undefined,
  hashed:
    "History keeps hashes instead of keys (history.keys: hashed). Search for a key to see its history.",
  off: "History keeps no keys (history.keys: off).",
};

/** The choice of the range, and the reasons why its history is incomplete. */
export function Range({ past: { history, problem, isLive } }: { past: Past }) {
  const notes = (history?.gaps ?? []).map(withLocalTimes);
  if (history?.isOn === false) {
    notes.push("History is switched off (history.enabled: false). “Now” shows the last minute.");
  } else if (history && !isLive) {
    if (Date.parse(currentRange()?.from ?? "") < Date.parse(history.keptFrom) - history.stepMs) {
      notes.push(`Nothing is kept from before ${localTime(history.keptFrom)}.`);
    }

    notes.push(KEY_SETTINGS[history.keys] ?? "");
  }

  return (
    <>
      <RangePicker />
      <ProblemNotice problem={problem?.status ? problem : undefined} />
      {notes.map((note) => note && <p class="notice accent">{note}</p>)}
    </>
  );
}

export function Events({ past: { history, isLive, liveMinutes } }: { past: Past }) {
  // The warning on top has the cause of an outage that lasts.
  const isOnTop = useService().status.degraded.some((line) => line.startsWith("Cause: "));

  const row = ({ at, until, kind, policy, text }: HistoryEvent) => (
    <li>
      <div class="actions">
        <span class={`badge ${isFault(kind) ? "warn" : ""}`}>{kind}</span>
        <a href={withRange(around(at, until))}>{localTime(at)}</a>
        {until && <span class="muted">for {duration(Date.parse(until) - Date.parse(at))}</span>}
        {policy && <PolicyLink name={policy} />}
      </div>
      <p>
        {isOnTop && kind === "outage" && !until ? "Redis is still down." : withLocalTimes(text)}
      </p>
    </li>
  );

  const events = (history?.events ?? []).toReversed().sort(outagesFirst);

  return (
    <Card title="Events" aside={isLive ? `last ${liveMinutes} minutes` : "outages first"}>
      <Rows
        items={events}
        row={row}
        size={3}
        empty={history ? "No events in this range." : "Unknown."}
      />
    </Card>
  );
}
