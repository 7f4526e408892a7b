// The overview: the traffic of all policies, and the keys with the most denials.

import { useState } from "preact/hooks";
import type { BlockList, ServiceStatus } from "../../src/node/reports/status-resources.ts";
import type { PolicyEntry } from "../../src/node/resources.ts";
import type { Problem } from "../api.ts";
import { Chart } from "../chart/chart.tsx";
import { outcomeLines } from "../chart/lines.ts";
import { EventsCard, HistoryRange } from "../components/history.tsx";
import { Card, PageHead, ProblemNotice } from "../components/layout.tsx";
import { PolicyLink } from "../components/links.tsx";
import { FilterField, Rows } from "../components/lists.tsx";
import { type RankingEntry, TopKeys } from "../components/top-keys.tsx";
import { TrafficFigures } from "../components/traffic-figures.tsx";
import { downloadPolicies } from "../download-policies.ts";
import { plural } from "../format.ts";
import { useService } from "../service.ts";
import { LIVE_CHART_MINUTES } from "../time-range.ts";
import { type TrafficReport, useTrafficReport } from "../traffic-report.ts";
import { SLOW_POLL_MS, useResource } from "../use-resource.ts";

const MAX_POLICIES_WITHOUT_FILTER = 6;

export function OverviewPage() {
  const { status, policies } = useService();
  const [downloadProblem, setDownloadProblem] = useState<Problem>();
  const [filter, setFilter] = useState("");
  const report = useTrafficReport({}, LIVE_CHART_MINUTES);
  const { history, traffic, isLive, isPartial, caption, perStep } = report;

  if (status.awaitsApplications) {
    return (
      <>
        <PageHead title="Overview" />
        <HowToJoin />
      </>
    );
  }

  const matchingPolicies = policies.filter(({ name }) =>
    name.toLowerCase().includes(filter.toLowerCase()),
  );
  const renderPolicy = (policy: PolicyEntry) => (
    <li key={policy.name}>
      <PolicyCard policy={policy} report={report} />
    </li>
  );

  return (
    <>
      <PageHead title="Overview" note={isLive ? `${caption} on ${describeNodes(status)}` : caption}>
        {policies.length > MAX_POLICIES_WITHOUT_FILTER && (
          <FilterField label="Filter policies" value={filter} onInput={setFilter} />
        )}
        <button type="button" onClick={() => downloadPolicies().then(setDownloadProblem)}>
          Download as YAML
        </button>
      </PageHead>
      <ProblemNotice problem={downloadProblem} />
      <HistoryRange report={report} />
      <TrafficFigures className="figures tiles" traffic={traffic} isPartial={isPartial} />
      <div class="split level mirrored">
        {isLive ? <LimitedNow report={report} /> : <MostDenied report={report} />}
        <Card title="Requests" aside={`${perStep} · drag to zoom`}>
          <Chart title="Requests" history={history} lines={outcomeLines(history?.policies ?? [])} />
        </Card>
      </div>
      <div class="split">
        <div class="cards">
          <Rows
            items={matchingPolicies}
            renderRow={renderPolicy}
            initialCount={24}
            emptyText="No policies found."
          />
        </div>
        <EventsCard report={report} />
      </div>
    </>
  );
}

/** Returns "3 nodes", or "2 of 3 nodes" if one is not reporting. */
function describeNodes({ nodes, unknownNodes }: ServiceStatus) {
  const reporting = nodes.filter(({ isDashboard }) => !isDashboard).length;
  const all = plural(reporting + unknownNodes.length, "node");
  return unknownNodes.length > 0 ? `${reporting} of ${all}` : all;
}

/** The keys that were denied in the last minute, and after them those that are still blocked from earlier denials. */
function LimitedNow({ report }: { report: TrafficReport }) {
  const { refreshKey } = useService();
  const { data, problem } = useResource<BlockList>("blocks", {
    refreshKey,
    intervalMs: SLOW_POLL_MS,
  });

  const idOf = ({ policy, key }: { policy: string; key: string }) => `${policy} ${key}`;
  const entries = new Map(rankDenials(report).map((entry) => [idOf(entry), entry]));
  for (const block of data?.blocks ?? []) {
    const entry = entries.get(idOf(block)) ?? { policy: block.policy, key: block.key, count: 0 };
    entries.set(idOf(block), { ...entry, blockedMs: block.remainingMs });
  }

  const mayLackKeys = problem !== undefined || data?.isComplete === false;
  return (
    <TopKeys
      title="Limited now"
      unit="denials"
      tone="bad"
      entries={[...entries.values()]}
      totalDenials={countDenials(report)}
      note={mayLackKeys ? "More keys may be blocked than are listed." : undefined}
      showsPolicies
      report={report}
    />
  );
}

function MostDenied({ report }: { report: TrafficReport }) {
  return (
    <TopKeys
      title="Most denied"
      unit="denials"
      tone="bad"
      entries={rankDenials(report)}
      totalDenials={countDenials(report)}
      showsPolicies
      report={report}
    />
  );
}

function rankDenials({ traffic }: TrafficReport): RankingEntry[] {
  return traffic
    .flatMap(({ policy, mostDenied }) => mostDenied.map((entry) => ({ ...entry, policy })))
    .sort((a, b) => b.count - a.count);
}

function countDenials({ traffic }: TrafficReport) {
  return traffic.reduce((sum, { denied }) => sum + denied, 0);
}

function PolicyCard({ policy, report }: { policy: PolicyEntry; report: TrafficReport }) {
  const { name, coordination, summary, definition, overrideCount, origin, code } = policy;
  const isOfThisPolicy = (entry: { policy: string }) => entry.policy === name;
  const lines = outcomeLines(report.history?.policies.filter(isOfThisPolicy) ?? []);

  const badges = (
    <>
      {definition.shadow && <span class="badge warn">shadow</span>}
      {code && origin && <span class="badge warn">differs from the code</span>}
      {code?.isRunning === false && <span class="badge warn">no process</span>}
      {overrideCount > 0 && <span class="badge">{plural(overrideCount, "override")}</span>}
      <span class="badge">{coordination}</span>
    </>
  );

  return (
    <Card title={<PolicyLink name={name} />} aside={badges}>
      <p class="muted grow">{summary}</p>
      <Chart title="Requests" history={report.history} lines={lines} isSmall />
      <TrafficFigures
        className="figures"
        traffic={report.traffic.filter(isOfThisPolicy)}
        isPartial={report.isPartial}
      />
    </Card>
  );
}

function HowToJoin() {
  return (
    <Card title="No application has joined yet">
      <p>
        Install the package <code>tidegate-dashboard-agent</code>, and add this line before your
        application listens:
      </p>
      <pre>await joinDashboard(limiter);</pre>
      <p class="muted">
        The application appears within seconds if it uses the same Redis and prefix as this
        dashboard.
      </p>
    </Card>
  );
}
