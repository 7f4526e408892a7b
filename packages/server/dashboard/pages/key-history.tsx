// The charts on the page of a key: its requests, and the units that it took beside its tightest limit.

import type { Explanation } from "../../src/node/reports/explanation-resources.ts";
import { listBands } from "../chart/bands.ts";
import { Chart } from "../chart/chart.tsx";
import { type LimitLine, type Line, outcomeLines } from "../chart/lines.ts";
import { EventsCard, HistoryRange } from "../components/history.tsx";
import { Card } from "../components/layout.tsx";
import { useService } from "../service.ts";
import { LIVE_CHART_MINUTES } from "../time-range.ts";
import { useTrafficReport } from "../traffic-report.ts";

const NOT_RECORDED =
  "Only the busiest and most denied keys are recorded, so it may still have been denied.";
const NO_LIVE_HISTORY =
  `This key has no history in the last ${LIVE_CHART_MINUTES} minutes. ` +
  "Choose a longer range to see earlier denials.";

export function KeyHistory({ explanation }: { explanation: Explanation }) {
  const { policy, key } = explanation;
  const report = useTrafficReport({ policy, key }, LIVE_CHART_MINUTES);
  const liveDenials = useLiveDenials(policy, key);
  const { history, perStep, isLive } = report;

  if (!history?.key) {
    const recordsKeys = history?.isOn && history.keys !== "off" && history.gaps.length === 0;
    // Nodes write their history some seconds after they report their traffic.
    const willBeRecorded = history?.isUnfinished && liveDenials !== undefined;
    // If the history keeps no keys at all, or has gaps, HistoryRange explains the missing charts.
    const wasLeftOut = recordsKeys && !willBeRecorded;
    const mayHaveUnrecordedDenials = history?.policies.some(
      (policy) => policy.deniedWithoutKey > 0,
    );

    return (
      <>
        <HistoryRange report={report} />
        {wasLeftOut && (
          <p class="notice accent">
            {isLive ? NO_LIVE_HISTORY : "This key has no history in this range."}
            {mayHaveUnrecordedDenials && ` ${NOT_RECORDED}`}
          </p>
        )}
        {history && listBands(history).length > 0 && (
          <Card title="Requests" aside={perStep}>
            <Chart title="Requests" history={history} lines={[]} />
          </Card>
        )}
      </>
    );
  }

  const counts = history.key.points.map(({ units, isUnrecorded }) => (isUnrecorded ? null : units));
  const aside = counts.includes(null) ? `${perStep} · gaps were not recorded` : perStep;
  const unitLines: Line[] = [
    { kind: "counts", label: "Taken", tone: "accent", counts },
    ...tightestLimitLines(explanation, history.stepMs),
  ];

  return (
    <>
      <HistoryRange report={report} />
      <div class="columns">
        <Card title="Requests" aside={aside}>
          <Chart title="Requests" history={history} lines={outcomeLines([history.key])} />
        </Card>
        <Card title="Units and limit" aside={aside}>
          <Chart title="Units" history={history} lines={unitLines} />
        </Card>
        {!isLive && <EventsCard report={report} />}
      </div>
    </>
  );
}

/** Returns the denials of the last minute, if the key is among the most denied ones of its policy. */
export function useLiveDenials(policy: string, key: string) {
  const traffic = useService().status.traffic.find((entry) => entry.policy === policy);
  return traffic?.mostDenied.find((entry) => entry.key === key)?.count;
}

/** The units that a limit allows in one step of the chart. */
interface StepAllowance {
  label: string;
  maxUnits: number;
  /** For a bucket, the refill. A key that keeps sending has an empty bucket, and gets no more than this. */
  sustainedUnits?: number;
}

function tightestLimitLines(explanation: Explanation, stepMs: number): LimitLine[] {
  const [tightest] = listAllowances(explanation, stepMs).sort((a, b) => a.maxUnits - b.maxUnits);
  if (tightest === undefined) return [];

  const { label, maxUnits, sustainedUnits } = tightest;
  const lines: LimitLine[] = [{ kind: "limit", label, tone: "bad", unitsPerStep: maxUnits }];
  if (sustainedUnits) {
    lines.push({
      kind: "limit",
      label: "Sustained rate",
      tone: "warn",
      unitsPerStep: sustainedUnits,
    });
  }
  return lines;
}

/** `limits` has the current size of each limit, and `definitions` its algorithm, in the same order. */
function listAllowances({ limits, definitions }: Explanation, stepMs: number): StepAllowance[] {
  return limits.flatMap(({ name, limit, windowMs }, index) => {
    if (windowMs === undefined) return [];

    const algorithm = definitions[index]?.algorithm;
    const isBucket = algorithm === "token-bucket" || algorithm === "leaky-bucket";
    const allowanceOf = isBucket ? bucketAllowance : windowAllowance;
    return allowanceOf(name, limit, stepMs / windowMs);
  });
}

function bucketAllowance(name: string, capacity: number, refillsPerStep: number): StepAllowance {
  return {
    label: `Limit “${name}”, burst + refill`,
    maxUnits: Math.round(capacity * (1 + refillsPerStep)),
    // Keep one decimal, because a short step may refill less than one unit.
    sustainedUnits: Math.round(10 * capacity * refillsPerStep) / 10,
  };
}

/** A key may take a whole daily quota in one step, so the limit is not spread over its window. */
function windowAllowance(name: string, limit: number, windowsPerStep: number): StepAllowance {
  return { label: `Limit “${name}” now`, maxUnits: Math.round(limit * Math.ceil(windowsPerStep)) };
}
