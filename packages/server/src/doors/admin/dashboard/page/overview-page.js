// The overview: the traffic of all policies, and the keys with the most denials.

import { useState } from "preact/hooks";
import { call } from "./api.js";
import { Chart, OUTCOMES } from "./chart.js";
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
import { html } from "./html.js";
import { useService, useTraffic } from "./service.js";
import { TopKeys } from "./top-keys.js";

/** @import { PolicyEntry } from "../../../../node/resources.ts" */
/** @import { Problem } from "./api.js" */

export function OverviewPage() {
  const { status, policies } = useService();
  const [problem, setProblem] = useState(/** @type {Problem | undefined} */ (undefined));
  const filter = useFilter("Filter policies");
  const mostDenied = status.traffic
    .flatMap(({ policy, mostDenied }) => mostDenied.map((entry) => ({ ...entry, policy })))
    .sort((first, second) => second.count - first.count);
  /** @param {PolicyEntry} policy */
  const row = (policy) => html`<li key=${policy.name}><${PolicyCard} policy=${policy} /></li>`;
  return html`<${PageHead} title="Overview" note="Traffic of the last minute on ${plural(status.nodes.length, "node")}">
      ${policies.length > 6 && filter.field}
      <button onClick=${() => downloadPolicies().then(setProblem)}>Download as YAML</button>
    <//>
    <${ProblemNotice} problem=${problem} />
    <${Facts} kind="figures tiles" of=${trafficFacts(status.traffic)} />
    <div class="split mirrored">
      <${TopKeys} title="Limited now" unit="denials" tone="bad" keys=${mostDenied} />
      <div class="cards">
        <${Rows} items=${policies.filter(({ name }) => filter.matches(name))} row=${row} size=${24}
          empty="No policies found." />
      </div>
    </div>`;
}

/** @param {{ policy: PolicyEntry }} props */
function PolicyCard({ policy: { name, coordination, summary, definition, overrides } }) {
  const traffic = useTraffic(name);
  const badges = html`
    ${definition.shadow && html`<span class="badge warn">shadow</span>`}
    ${definition.candidate && html`<span class="badge candidate">candidate</span>`}
    ${overrides.length > 0 && html`<span class="badge">${plural(overrides.length, "override")}</span>`}
    <span class="badge">${coordination}</span>`;
  return html`<${Card} title=${html`<${PolicyLink} name=${name} />`} aside=${badges}>
    <p class="muted grow">${summary}</p>
    <${Chart} title="Requests" points=${traffic?.series ?? []} lines=${OUTCOMES} isSmall />
    <${Facts} kind="figures" of=${trafficFacts([traffic])} />
  <//>`;
}

/** A plain link would not send the token. */
async function downloadPolicies() {
  const { data, problem } = await call("policies?format=yaml", { read: "blob" });
  if (problem) return problem;
  const href = URL.createObjectURL(data);
  Object.assign(document.createElement("a"), { href, download: "policies.yaml" }).click();
  URL.revokeObjectURL(href);
}
