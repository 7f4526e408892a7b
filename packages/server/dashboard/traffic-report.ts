// Loads the traffic and the history for the time range of the page.

import type { History, PolicyHistory } from "../src/node/history-resources.ts";
import type { PolicyTraffic } from "../src/node/reports/status-resources.ts";
import type { Problem } from "./api.ts";
import { listSinceFirstStart } from "./chart/bands.ts";
import { formatDuration, formatTime, MINUTE_MS } from "./format.ts";
import { useService } from "./service.ts";
import { currentRange, lastMinutes } from "./time-range.ts";
import { SLOW_POLL_MS, useResource } from "./use-resource.ts";

interface HistoryFilter {
  policy?: string;
  key?: string;
  search?: string;
}

export interface TrafficReport {
  /** For charts and events. Undefined until it is loaded. */
  history: History | undefined;
  problem: Problem | undefined;
  /** True if no range is chosen. `traffic` then covers the last minute, and `history` the last `liveMinutes`. */
  isLive: boolean;
  liveMinutes: number;
  /** The totals and the top keys of each policy. */
  traffic: readonly (PolicyTraffic | PolicyHistory)[];
  /** True until `traffic` has arrived. */
  isLoading: boolean;
  /** True if `traffic` has hashes instead of keys. */
  isHashed: boolean;
  /** True if an unknown amount is missing from `traffic`. */
  isPartial: boolean;
  /** Such as "Traffic of the last minute". */
  caption: string;
  /** The unit of the charts, such as "per minute". */
  perStep: string;
}

export function useTrafficReport(filter: HistoryFilter = {}, liveMinutes = 60): TrafficReport {
  const { status, refreshKey } = useService();
  const range = currentRange();

  const query = new URLSearchParams({
    ...filter,
    ...(range ?? lastMinutes(liveMinutes)),
    fine: "true",
  });
  const { data: history, problem } = useResource<History>(`history?${query}`, {
    refreshKey,
    intervalMs: SLOW_POLL_MS,
  });
  const common = { history, problem, liveMinutes, perStep: describeStep(history) };

  if (range === undefined) {
    return {
      ...common,
      isLive: true,
      traffic: status.traffic,
      isLoading: false,
      isHashed: false,
      isPartial: status.unknownNodes.length > 0,
      caption: "Traffic of the last minute",
    };
  }

  const span = history ? `from ${formatTime(history.from)} to ${formatTime(history.to)}` : "…";
  return {
    ...common,
    isLive: false,
    traffic: history?.policies ?? [],
    isLoading: history === undefined,
    isHashed: history?.keys === "hashed",
    isPartial: !history?.isOn || history.gaps.length > 0 || mayHaveLostTraffic(history),
    caption: `Traffic ${span}`,
  };
}

/** A range that only begins before the first node started has all traffic. */
function mayHaveLostTraffic(history: History) {
  const periods = history.firstStartAt ? listSinceFirstStart(history) : history.unrecorded;
  return periods.length > 0;
}

function describeStep(history: History | undefined) {
  const step = formatDuration(history?.stepMs ?? MINUTE_MS).replace(/^1 m$/, "minute");
  return history?.gaps.length ? `per ${step}, partly unknown` : `per ${step}`;
}
