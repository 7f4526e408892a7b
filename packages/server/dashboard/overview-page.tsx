// The overview: the traffic of all policies, and the keys with the most denials.

import { useState } from "preact/hooks";
import type { PolicyEntry } from "../src/node/resources.ts";
import { call, type Problem } from "./api.ts";
import { Chart, outcomeLines } from "./chart.tsx";
import {
  Card,
  Facts,
  PageHead,
  PolicyLink,
  ProblemNotice,
  Rows,
  trafficFacts,
  useFilter,
} from "./components.tsx";
import { plural } from "./format.ts";
import { CHART_MINUTES, Events, type Past, Range, useHistory } from "./history.tsx";
import { useService } from "./service.ts";
import { TopKeys } from "./top-keys.tsx";

export function OverviewPage() {
  const { status, policies } = useService();
  const [problem, setProblem] = useState<Problem>();
  const filter = useFilter("Filter policies");
  const past = useHistory({}, CHART_MINUTES);
  if (status.awaitsApplications) {
    return (
      <>
        <PageHead title="Overview" />
        <HowToJoin />
      </>
    );
  }

  const { unknownNodes } = status;
  const reporting = status.nodes.filter(({ isDashboard }) => !isDashboard).length;
  const known = unknownNodes.length > 0 ? `${reporting} of ` : "";
  const nodes = past.isLive ? ` on ${known}${plural(reporting + unknownNodes.length, "node")}` : "";
  const mostDenied = past.traffic
    .flatMap(({ policy, mostDenied }) => mostDenied.map((entry) => ({ ...entry, policy })))
    .sort((first, second) => second.count - first.count);

  const row = (policy: PolicyEntry) => (
    <li key={policy.name}>
      <PolicyCard policy={policy} past={past} />
    </li>
  );

  return (
    <>
      <PageHead title="Overview" note={`${past.note}${nodes}`}>
        {policies.length > 6 && filter.field}
        <button type="button" onClick={() => downloadPolicies().then(setProblem)}>
          Download as YAML
        </button>
      </PageHead>
      <ProblemNotice problem={problem} />
      <Range past={past} />
      <Facts kind="figures tiles" of={trafficFacts(past.traffic, past.isPartial)} />
      <div class="split level mirrored">
        <TopKeys
          title={past.isLive ? "Limited now" : "Most denied"}
          unit="denials"
          tone="bad"
          keys={mostDenied}
          total={past.traffic.reduce((sum, { denied }) => sum + denied, 0)}
          isHashed={past.isHashed}
        />
        <Card title="Requests" aside={`${past.perStep} · drag to zoom`}>
          <Chart
            title="Requests"
            history={past.history}
            lines={outcomeLines(past.history?.policies ?? [])}
          />
        </Card>
      </div>
      <div class="split">
        <div class="cards">
          <Rows
            items={policies.filter(({ name }) => filter.matches(name))}
            row={row}
            size={24}
            empty="No policies found."
          />
        </div>
        <Events past={past} />
      </div>
    </>
  );
}

function PolicyCard({ policy, past }: { policy: PolicyEntry; past: Past }) {
  const { name, coordination, summary, definition, overrideCount, origin, code } = policy;
  const traffic = past.traffic.find(({ policy }) => policy === name);
  const lines = outcomeLines(past.history?.policies.filter(({ policy }) => policy === name) ?? []);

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
      <Chart title="Requests" history={past.history} lines={lines} isSmall />
      <Facts kind="figures" of={trafficFacts([traffic], past.isPartial)} />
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

/** A plain link would not send the token. */
async function downloadPolicies() {
  const { data, problem } = await download("policies?format=yaml", "policies.yaml");
  const text = (await data?.text()) ?? "";

  for (const [, name = "", policy] of text.matchAll(
    /^ {4}overridesFile: ((.+)\.overrides\.csv)$/gm,
  )) {
    const file = await download(`policies/${policy}/overrides?format=csv`, name);
    if (file.problem) return file.problem;
  }

  return problem;
}

async function download(path: string, name: string) {
  const answer = await call<Blob>(path, { read: "blob" });
  if (answer.data === undefined) return answer;

  const href = URL.createObjectURL(answer.data);
  Object.assign(document.createElement("a"), { href, download: name }).click();
  URL.revokeObjectURL(href);
  return answer;
}
