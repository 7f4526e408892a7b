// A key of a policy: the explanation of its next decision, and the buttons that change it.

import { useResource } from "./api.js";
import {
  Bar,
  Byline,
  Card,
  Facts,
  Key,
  Loading,
  PageHead,
  PolicyLink,
  ProblemNotice,
  withFields,
} from "./components.js";
import { duration, exact, linkTo, localTime, plural, withLocalTimes } from "./format.js";
import { html } from "./html.js";
import { overrideForm, removeOverrideForm, resetForm } from "./key-forms.js";
import { useService, useTraffic } from "./service.js";

/** @import { Denial, Explanation, Outlook } from "../../../../node/resources.ts" */

/** @param {{ query: URLSearchParams }} props */
export function KeyPage({ query }) {
  const { open, version } = useService();
  /** @type {ReturnType<typeof useResource<Explanation>>} */
  const { data, problem } = useResource(`explain?${query}`, version);
  if (data === undefined) return html`<${PageHead} title="Key" /><${Loading} problem=${problem} />`;
  const { policy, key, revision, override, candidate, denial } = data;
  const exceeded = data.limits.findIndex(({ name }) => !data.allowed && name === data.limitName);
  const draft = { policy, key, revision, exceeded, limits: data.definitions };
  const existing = override?.key === key ? override : undefined;
  const candidateBadge = html`<span class="badge candidate">would ${candidate?.allowed ? "admit" : "deny"}</span>`;
  return html`<${PageHead} title="Key" heading=${html`<${Key} value=${key} />`}
      note=${html`Key of the policy <${PolicyLink} name=${policy} />`}>
      <button class="primary" onClick=${() => open(overrideForm({ ...draft, existing }))}>Override limits</button>
      <button onClick=${() => open(overrideForm({ ...draft, isBlock: true }))}>Block</button>
      <button onClick=${() => open(resetForm(draft))}>Reset</button>
    <//>
    <${ProblemNotice} problem=${problem} />
    <${Answer} explanation=${data} />
    <div class="split">
      <div class="stack">
        ${denial && html`<${PastDenial} denial=${denial} />`}
        <${Card} title="Limits" aside=${data.plan && `plan ${data.plan}`}><${Usage} outlook=${data} /><//>
        <${Override} explanation=${data} />
        ${candidate && html`<${Card} title="Candidate" aside=${candidateBadge}><${Usage} outlook=${candidate} /><//>`}
      </div>
      <${Source} explanation=${data} />
    </div>`;
}

/** @param {{ explanation: Explanation }} props */
function Answer({ explanation: { policy, key, allowed, summary, admittedAt } }) {
  // A busy key alternates between admitted and denied, so a single decision can mislead.
  const denials = useTraffic(policy)?.mostDenied.find((entry) => entry.key === key)?.count;
  return html`<section class="notice outlook ${allowed ? "good" : "bad"}">
    <h2>${summary}</h2>
    <p>
      ${!allowed && admittedAt && `The wait ends on ${localTime(admittedAt)}. `}
      ${denials && `At least ${plural(denials, "denial")} in the last minute.`}
    </p>
  </section>`;
}

/** @param {{ outlook: Outlook }} props */
function Usage({ outlook: { limits, allowed, limitName } }) {
  if (limits.length === 0) return html`<p class="empty">No counts are available for this key.</p>`;
  const rows = limits.map(({ name, summary, limit, remaining, resetAfterMs, fairShare }) => {
    const denies = !allowed && name === limitName;
    // The units in use of a fair share are those of all keys.
    const amount = fairShare
      ? `${exact(remaining)} left for this key`
      : `${exact(limit - remaining)} of ${exact(limit)} used`;
    return html`<li key=${name}>
      <div class="line">
        <strong>${name}</strong>
        ${denies && html`<span class="badge bad">exceeded</span>`}
        <span class="number">${amount}</span>
      </div>
      ${!fairShare && html`<${Bar} share=${1 - remaining / limit} tone=${denies ? "bad" : "accent"} />`}
      <p class="muted">${summary}${resetAfterMs > 0 && ` · all units back in ${duration(resetAfterMs)}`}</p>
    </li>`;
  });
  return html`<ul class="rows">${rows}</ul>`;
}

/** @param {{ explanation: Explanation }} props */
function Override({ explanation: { override, policy, revision } }) {
  const { open } = useService();
  if (override === undefined) return undefined;
  const { key, origin, summary } = override;
  const remove = () => open(removeOverrideForm({ policy, key, revision }, override));
  return html`<${Card} title="Override" aside=${origin && html`<button onClick=${remove}>Remove</button>`}>
    <div><${Key} value=${key} /><p class="lead">${withLocalTimes(summary)}</p><${Byline} origin=${origin} /></div>
  <//>`;
}

/** @param {{ denial: Denial }} props */
function PastDenial({ denial }) {
  const facts = {
    Time: localTime(denial.at),
    Limit: `${denial.limitName}: ${exact(denial.remaining)} of ${exact(denial.limit)} left`,
    "Retry after": denial.retryAfterMs === null ? "never" : duration(denial.retryAfterMs),
    Node: denial.node,
    Source: denial.source,
    Revision: denial.revision,
  };
  return html`<${Card} title="The denial with this id"><${Facts} of=${facts} /><//>`;
}

/** @param {{ explanation: Explanation }} props */
function Source({ explanation }) {
  const { policy, key, cost, node, source, revision, fileHash, freshness } = explanation;
  /** @param {FormData} fields */
  const submit = (fields) => {
    location.hash = linkTo("key", { policy, key, cost: String(fields.get("cost")) });
  };
  return html`<${Card} title="About this answer">
    <p>${withLocalTimes(freshness)}</p>
    <${Facts} of=${{ Node: node, Source: source, Revision: revision, File: fileHash }} />
    <form class="line bottom" onSubmit=${withFields(submit)}>
      <label class="grow">Cost of the request
        <input name="cost" required defaultValue=${JSON.stringify(cost)} title='A number, or JSON: {"tokens": 1200}' />
      </label>
      <button>Apply</button>
    </form>
  <//>`;
}
