// The overview: the traffic of all policies, and the keys with the most denials.

import { useState } from "preact/hooks";
import { call } from "./api.js";
import { Chart, outcomeLines } from "./chart.js";
import {
  Card,
  Facts,
  PageHead,
  PolicyLink,
  ProblemNotice,
  Rows,
  trafficFacts,
  useFilter,
} from "./components.js";
import { plural } from "./format.js";
import { CHART_MINUTES, Events, Range, useHistory } from "./history.js";
import { html } from "./html.js";
import { useService } from "./service.js";
import { TopKeys } from "./top-keys.js";

/** @import { PolicyEntry } from "../src/node/resources.ts" */
/** @import { Problem } from "./api.js" */

export function OverviewPage() {
  const { status, policies } = useService();
  const [problem, setProblem] = useState(/** @type {Problem | undefined} */ (undefined));
  const filter = useFilter("Filter policies");
  const past = useHistory({}, CHART_MINUTES);
  if (status.awaitsApplications) return html`<${PageHead} title="Overview" /><${HowToJoin} />`;
  const { unknownNodes } = status;
  const reporting = status.nodes.filter(({ isDashboard }) => !isDashboard).length;
  const known = unknownNodes.length > 0 ? `${reporting} of ` : "";
  const nodes = past.isLive ? ` on ${known}${plural(reporting + unknownNodes.length, "node")}` : "";
  const mostDenied = past.traffic
    .flatMap(({ policy, mostDenied }) => mostDenied.map((entry) => ({ ...entry, policy })))
    .sort((first, second) => second.count - first.count);
  /** @param {PolicyEntry} policy */
  const row = (policy) =>
    html`<li key=${policy.name}><${PolicyCard} policy=${policy} past=${past} /></li>`;
  return html`<${PageHead} title="Overview" note="${past.note}${nodes}">
      ${policies.length > 6 && filter.field}
      <button onClick=${() => downloadPolicies().then(setProblem)}>Download as YAML</button>
    <//>
    <${ProblemNotice} problem=${problem} />
    <${Range} past=${past} />
    <${Facts} kind="figures tiles" of=${trafficFacts(past.traffic, past.isPartial)} />
    <div class="split level mirrored">
      <${TopKeys} title=${past.isLive ? "Limited now" : "Most denied"} unit="denials" tone="bad" keys=${mostDenied}
        total=${past.traffic.reduce((sum, { denied }) => sum + denied, 0)} isHashed=${past.isHashed} />
      <${Card} title="Requests" aside="${past.perStep} · drag to zoom">
        <${Chart} title="Requests" history=${past.history} lines=${outcomeLines(past.history?.policies ?? [])} />
      <//>
    </div>
    <div class="split">
      <div class="cards">
        <${Rows} items=${policies.filter(({ name }) => filter.matches(name))} row=${row} size=${24}
          empty="No policies found." />
      </div>
      <${Events} past=${past} />
    </div>`;
}

/** @param {{ policy: PolicyEntry, past: import("./history.js").Past }} props */
function PolicyCard({ policy, past }) {
  const { name, coordination, summary, definition, overrideCount, origin, code } = policy;
  const traffic = past.traffic.find(({ policy }) => policy === name);
  const lines = outcomeLines(past.history?.policies.filter(({ policy }) => policy === name) ?? []);
  const badges = html`
    ${definition.shadow && html`<span class="badge warn">shadow</span>`}
    ${code && origin && html`<span class="badge warn">differs from the code</span>`}
    ${code?.isRunning === false && html`<span class="badge warn">no process</span>`}
    ${overrideCount > 0 && html`<span class="badge">${plural(overrideCount, "override")}</span>`}
    <span class="badge">${coordination}</span>`;
  return html`<${Card} title=${html`<${PolicyLink} name=${name} />`} aside=${badges}>
    <p class="muted grow">${summary}</p>
    <${Chart} title="Requests" history=${past.history} lines=${lines} isSmall />
    <${Facts} kind="figures" of=${trafficFacts([traffic], past.isPartial)} />
  <//>`;
}

function HowToJoin() {
  return html`<${Card} title="No application has joined yet">
    <p>Install the package <code>tidegate-dashboard-agent</code>, and add this line before your application listens:</p>
    <pre>await joinDashboard(limiter);</pre>
    <p class="muted">The application appears within seconds if it uses the same Redis and prefix as this dashboard.</p>
  <//>`;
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

/** @param {string} path @param {string} name */
async function download(path, name) {
  /** @type {Awaited<ReturnType<typeof call<Blob>>>} */
  const answer = await call(path, { read: "blob" });
  if (answer.data === undefined) return answer;
  const href = URL.createObjectURL(answer.data);
  Object.assign(document.createElement("a"), { href, download: name }).click();
  URL.revokeObjectURL(href);
  return answer;
}
