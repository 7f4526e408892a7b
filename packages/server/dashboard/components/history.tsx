// The parts of a page that show its history: the choice of the time range, and the list of events.

import type { History, HistoryEvent } from "../../src/node/history-resources.ts";
import { listUnrecorded } from "../chart/bands.ts";
import { faultsFirst, isFault } from "../faults.ts";
import { formatDuration, formatTime, withLocalTimes } from "../format.ts";
import { linkToRange } from "../routes.ts";
import { useService } from "../service.ts";
import { currentRange, rangeAround } from "../time-range.ts";
import type { TrafficReport } from "../traffic-report.ts";
import { Card, ProblemNotice } from "./layout.tsx";
import { PolicyLink } from "./links.tsx";
import { Rows } from "./lists.tsx";
import { RangePicker } from "./range-picker.tsx";

const HISTORY_OFF =
  "History is switched off (history.enabled: false). “Now” shows the last minute.";
const KEYS_HASHED =
  "History keeps hashes instead of keys (history.keys: hashed). Search for a key to see its history.";
const KEYS_OFF = "History keeps no keys (history.keys: off).";

/** The service begins the line of the banner that explains an outage with this. */
const CAUSE_PREFIX = "Cause: ";

/** The range picker, and the reasons why the history of the range is incomplete. */
export function HistoryRange({ report }: { report: TrafficReport }) {
  // If the service does not respond at all, the banner above the page reports that.
  const hasErrorResponse = report.problem?.status !== undefined;

  return (
    <>
      <RangePicker />
      {hasErrorResponse && <ProblemNotice problem={report.problem} />}
      {listCaveats(report).map((caveat) => (
        <p class="notice accent">{caveat}</p>
      ))}
    </>
  );
}

function listCaveats({ history, isLive }: TrafficReport): string[] {
  if (history === undefined) return [];

  const caveats = history.gaps.map(withLocalTimes);
  if (!history.isOn) return [...caveats, HISTORY_OFF];

  // A gap has its own sentence, which names the cause.
  if (history.gaps.length === 0) caveats.push(...describeUnrecorded(history));
  if (isLive) return caveats;

  if (beginsBeforeHistory(currentRange()?.from, history)) {
    caveats.push(`Nothing is kept from before ${formatTime(history.keptFrom)}.`);
  }
  if (history.keys === "hashed") caveats.push(KEYS_HASHED);
  if (history.keys === "off") caveats.push(KEYS_OFF);
  return caveats;
}

function describeUnrecorded(history: History): string[] {
  const lengthMs = listUnrecorded(history).reduce(
    (sum, { from, to }) => sum + Date.parse(to) - Date.parse(from),
    0,
  );
  if (lengthMs === 0) return [];

  const length = formatDuration(lengthMs);
  return [
    `Nothing is recorded for ${length} of this range: no node was running, or the history was lost.`,
  ];
}

/** The history is kept in whole steps, so a range that begins up to one step earlier does not count. */
function beginsBeforeHistory(from: string | undefined, { keptFrom, stepMs }: History): boolean {
  return from !== undefined && Date.parse(from) < Date.parse(keptFrom) - stepMs;
}

export function EventsCard({ report }: { report: TrafficReport }) {
  const { history, isLive, liveMinutes } = report;
  const events = (history?.events ?? []).toReversed().sort(faultsFirst);

  return (
    <Card title="Events" aside={isLive ? `last ${liveMinutes} minutes` : "outages first"}>
      <Rows
        items={events}
        renderRow={(event) => <EventRow event={event} />}
        initialCount={3}
        emptyText={history ? "No events in this range." : "Unknown."}
      />
    </Card>
  );
}

function EventRow({ event }: { event: HistoryEvent }) {
  const { at, until, mayBeLonger, kind, policy, text } = event;
  // While an outage lasts, the banner above the page may already show its cause. The row does not repeat it.
  const bannerHasCause = useService().status.degraded.some((line) => line.startsWith(CAUSE_PREFIX));
  const isOngoingOutage = kind === "outage" && !until;

  return (
    <li>
      <div class="actions">
        <span class={`badge ${isFault(event) ? "warn" : ""}`}>{kind}</span>
        <a href={linkToRange(rangeAround(at, until))}>{formatTime(at)}</a>
        {until && (
          <span class="muted">
            for {mayBeLonger && "at least "}
            {formatDuration(Date.parse(until) - Date.parse(at))}
          </span>
        )}
        {policy && <PolicyLink name={policy} />}
      </div>
      <p>{isOngoingOutage && bannerHasCause ? "Redis is still down." : withLocalTimes(text)}</p>
    </li>
  );
}
