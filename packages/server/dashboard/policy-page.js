// A policy: its limits, its traffic, its top keys and its overrides.

import { DENIAL_WORDS } from "#words";
import { Chart, outcomeLines } from "./chart.js";
import {
  Byline,
  Card,
  Facts,
  KeyLink,
  Loading,
  PageHead,
  Reach,
  trafficFacts,
  useSearch,
} from "./components.js";
import { plural, withLocalTimes } from "./format.js";
import { CHART_MINUTES, Events, Range, useHistory } from "./history.js";
import { html } from "./html.js";
import { overrideForm, removeOverrideForm } from "./key-forms.js";
import { policyForms } from "./policy-forms.js";
import { useMayChange, useService } from "./service.js";
import { TopKeys } from "./top-keys.js";

/** @import { OverrideEntry, PolicyEntry } from "../src/node/resources.ts" */

/** @param {{ query: URLSearchParams }} props */
export function PolicyPage({ query }) {
  const name = query.get("name") ?? "";
  const policy = useService().policies.find((entry) => entry.name === name);
  const past = useHistory({ policy: name }, CHART_MINUTES);
  const traffic = past.traffic.find((one) => one.policy === name);
  if (policy === undefined) {
    return html`<${PageHead} title="Unknown policy" note="The overview lists all policies that you may see." />`;
  }
  const shadowKeys = html`<${TopKeys} title="Shadow would deny" unit="requests" tone="warn"
    policy=${name} keys=${traffic?.mostShadowDenied} total=${traffic?.shadowDenied} isHashed=${past.isHashed} />`;
  return html`<${PageHead} title=${name} note="Coordination: ${policy.coordination} · ${past.note}" />
    <${Range} past=${past} />
    <${Facts} kind="figures tiles" of=${trafficFacts([traffic], past.isPartial)} />
    <div class="columns"><${Charts} past=${past} /><${Events} past=${past} /></div>
    <${Limits} policy=${policy} />
    <div class="columns">
      <${TopKeys} title="Most denied" unit="denials" tone="bad" policy=${name} keys=${traffic?.mostDenied}
        total=${traffic?.denied} isHashed=${past.isHashed} />
      ${traffic?.shadowDenied ? shadowKeys : undefined}
      <${TopKeys} title="Most used" unit="units" tone="accent" policy=${name} keys=${traffic?.mostUsed}
        isHashed=${past.isHashed} />
    </div>
    <${Overrides} key=${policy.name} policy=${policy} />`;
}

/** @param {{ policy: PolicyEntry }} props */
function Limits({ policy }) {
  const { open, revision, status } = useService();
  const source = policy.code ? "code" : status.servesExamples ? "example" : "file";
  const { edit, revert } = policyForms(policy, revision, source);
  const replaced = html`<p class="notice warn">
    Changed from the ${source} until you revert: ${policy.difference}
  </p>`;
  const buttons = html`${policy.origin && html`<button onClick=${() => open(revert)}>Revert to ${source}</button>`}
    <button onClick=${() => open(edit)}>Edit limits</button>`;
  const plans = Object.entries(policy.planSummaries ?? {}).map(([plan, limits]) => [
    `Plan ${plan}`,
    limits,
  ]);
  return html`<${Card} title="Limits" aside=${useMayChange()(policy.name) && buttons}>
    <div><p class="lead">${policy.summary}</p><${Byline} ...${policy} /></div>
    ${policy.difference && replaced}
    <${Reach} code=${policy.code} />
    ${policy.planSummaries && html`<${Facts} of=${Object.fromEntries(plans)} />`}
    ${policy.definition.shadow && html`<p class="notice warn">Shadow mode: these limits deny nothing.</p>`}
  <//>`;
}

const TONES = ["bad", "violet", "warn", "good", "muted"];

/** @param {{ past: import("./history.js").Past }} props */
function Charts({ past: { history, perStep } }) {
  const { points = [], deniedBy = {} } = history?.policies[0] ?? {};
  const limits = Object.entries(deniedBy).sort((first, second) => second[1] - first[1]);
  const lines = limits.map(([name], index) => ({
    label: DENIAL_WORDS.get(name) ?? name,
    tone: TONES[index % TONES.length],
    values: points.map((point) => point.deniedBy[name] ?? 0),
  }));
  const totals = limits.map(
    ([, count], index) => `${lines[index]?.label}: ${plural(count, "denial")}`,
  );
  return html`<${Card} title="Requests" aside="${perStep} · drag to zoom">
      <${Chart} title="Requests" history=${history} lines=${outcomeLines(history?.policies ?? [])} />
    <//>
    <${Card} title="Denied by limit" aside=${perStep}>
      <${Chart} title="Denials" history=${history} lines=${lines} />
      <p class="muted">${totals.join(" · ")}</p>
    <//>`;
}

/** @param {{ policy: PolicyEntry }} props */
function Overrides({ policy: { name, baseLimits, overrideCount } }) {
  const { open, version, revision: latest } = useService();
  /** @type {ReturnType<typeof useSearch<import("../src/node/resources.ts").OverridePage>>} */
  const { data, problem, field, rows } = useSearch(
    `policies/${name}/overrides`,
    version,
    "Filter overrides",
  );
  const mayChange = useMayChange()(name);
  const revision = data?.revision ?? latest;
  const standard = baseLimits[""] ?? [];
  const draft = { policy: name, revision, limits: standard, base: standard };
  /** @param {OverrideEntry} existing */
  const row = (existing) => {
    const { key, origin, summary, plan } = existing;
    const base = existing.limits ? [] : (baseLimits[plan ?? ""] ?? standard);
    const limits = existing.limits ?? base;
    const remove = () => open(removeOverrideForm({ ...draft, key }, existing));
    return html`<li key=${key} class="entry">
      <div>
        <${KeyLink} policy=${name} value=${key} /><p>${withLocalTimes(summary)}</p><${Byline} ...${existing} />
      </div>
      ${
        mayChange &&
        html`<div class="actions">
        ${origin && html`<button onClick=${remove}>Remove</button>`}
        <button onClick=${() => open(overrideForm({ ...draft, key, limits, base, existing }))}>Edit</button>
      </div>`
      }
    </li>`;
  };
  const aside = html`${overrideCount > 0 && field}
    ${mayChange && html`<button onClick=${() => open(overrideForm(draft))}>Add override</button>`}`;
  return html`<${Card} title="Overrides" aside=${aside}>
    ${data ? rows(data.overrides.map(row), "No overrides found.") : html`<${Loading} problem=${problem} />`}
  <//>`;
}
