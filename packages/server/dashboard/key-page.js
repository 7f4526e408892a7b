// A key of a policy: its denials, its next decision, and the buttons that change it.

import { DENIAL_WORDS } from "#words";
import { useResource } from "./api.js";
import { Chart, outcomeLines } from "./chart.js";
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
  Reach,
  withFields,
} from "./components.js";
import { duration, exact, linkTo, localTime, plural, withLocalTimes } from "./format.js";
import { GrantButton, Grants } from "./grants.js";
import { CHART_MINUTES, Events, Range, useHistory } from "./history.js";
import { html } from "./html.js";
import { overrideForm, Release, removeOverrideForm } from "./key-forms.js";
import { currentRange, lastMinutes } from "./range.js";
import { useMayChange, useService, useTraffic } from "./service.js";

/** @import { Denial, Explanation } from "../src/node/resources.ts" */

/** @param {{ query: URLSearchParams }} props */
export function KeyPage({ query }) {
  const { open, version } = useService();
  const mayChange = useMayChange();
  const id = query.get("id");
  const asked = [...query].filter(([name]) => ["policy", "key", "cost", "plan"].includes(name));
  const range = currentRange() ?? lastMinutes(CHART_MINUTES);
  const request = new URLSearchParams(id ? { id } : { ...Object.fromEntries(asked), ...range });
  /** @type {ReturnType<typeof useResource<Explanation>>} */
  const { data, problem } = useResource(`explain?${request}`, version);
  if (data === undefined) return html`<${PageHead} title="Key" /><${Loading} problem=${problem} />`;
  const { policy, key, revision, override, denial, recent } = data;
  const limitName = recent?.limitName ?? (data.allowed ? undefined : data.limitName);
  const exceeded = data.limits.findIndex(({ name }) => name === limitName);
  const isOwn = override?.key === key;
  const base = override?.only ? [] : data.baseLimits;
  const plan = isOwn ? undefined : override?.plan;
  const draft = { policy, key, revision, exceeded, limits: data.definitions, base, plan };
  // The plan of a key stays below its other override.
  const existing = isOwn && (override.limits || !override.plan) ? override : undefined;
  const block = html`<button onClick=${() => open(overrideForm({ ...draft, isBlock: true }))}>Block</button>`;
  const buttons = html`<${GrantButton} explanation=${data} />
    <button onClick=${() => open(overrideForm({ ...draft, existing }))}>Override limits</button>
    ${data.limitName !== "blocked" && block}`;
  return html`<${PageHead} title="Key" heading=${html`<${Key} value=${key} />`}
      note=${html`Key of the policy <${PolicyLink} name=${policy} />`}>
      <${Release} explanation=${data} />${mayChange(policy) && buttons}
    <//>
    <${ProblemNotice} problem=${problem} />
    ${data.code?.isRunning === false && html`<${Reach} code=${data.code} />`}
    <${Answer} explanation=${data} />
    <${KeyHistory} explanation=${data} />
    <div class="split">
      <div class="stack">
        ${denial && html`<${PastDenial} denial=${denial} />`}
        <${Card} title="Limits" aside=${data.plan && `plan ${data.plan}`}><${Usage} outlook=${data} /><//>
        <${Grants} explanation=${data} />
        <${Override} explanation=${data} />
      </div>
      <${Source} explanation=${data} />
    </div>`;
}

/** @param {{ explanation: Explanation }} props */
function Answer({
  explanation: {
    policy,
    key,
    allowed,
    summary,
    allowedAt,
    onlyHeld,
    recent,
    historyNote,
    source,
    isUnused,
  },
}) {
  // A busy key alternates between allowed and denied, so a single decision can mislead.
  const denials = useTraffic(policy)?.mostDenied.find((entry) => entry.key === key)?.count;
  const lately = denials && `At least ${plural(denials, "denial")} in the last minute.`;
  const past = recent?.summary ?? lately;
  const tone =
    allowed === false ? "bad" : isUnused ? "accent" : past ? "warn" : allowed ? "good" : "accent";
  const waits = !allowed && allowedAt && !onlyHeld && source !== "fail-closed";
  return html`<section class="notice verdict ${tone}">
    <h2>${summary}</h2>
    ${waits && html`<p>The wait ends on ${localTime(allowedAt)}.</p>`}
    ${past && html`<p class="lead">${past}</p>`}
    ${recent && html`<p>The first denial was on ${localTime(recent.since)}. ${recent.remedy}</p>`}
    ${historyNote && html`<p>${historyNote}</p>`}
  </section>`;
}

/** @param {{ explanation: Explanation }} props */
function KeyHistory({ explanation: { policy, key, limits, definitions } }) {
  const past = useHistory({ policy, key }, CHART_MINUTES);
  const { history, perStep } = past;
  const range = html`<${Range} past=${past} />`;
  // Other nodes write their history some seconds after they report their traffic.
  const isTop = useTraffic(policy)?.mostDenied.some((entry) => entry.key === key) && past.isLive;
  if (!history?.key) {
    const isKept = history?.isOn && history.keys !== "off" && history.gaps.length === 0;
    const text =
      "This key has no history in this range: only the busiest and most denied keys are recorded. " +
      "It may still have been denied.";
    return html`${range}${isKept && !isTop && html`<p class="notice accent">${text}</p>`}`;
  }
  // A key may take a whole daily quota in one step, so a limit is never spread over its window.
  const [lowest] = limits
    .flatMap(({ name, limit, windowMs }, index) => {
      if (windowMs === undefined) return [];
      const windows = history.stepMs / windowMs;
      const isBucket = definitions[index]?.algorithm.endsWith("bucket");
      return {
        label: isBucket ? `Limit “${name}”, burst + refill` : `Limit “${name}” now`,
        tone: "bad",
        values: Math.round(limit * (isBucket ? 1 + windows : Math.ceil(windows))),
        // A step of ten seconds may refill less than one unit.
        refill: isBucket ? Math.round(10 * limit * windows) / 10 : 0,
      };
    })
    .sort((first, second) => first.values - second.values);
  const taken = {
    label: "Taken",
    tone: "accent",
    values: history.key.points.map(({ units }) => units),
  };
  // A key that keeps sending has an empty bucket, and gets only the refill.
  const sustained = lowest?.refill
    ? [{ label: "Sustained rate", tone: "warn", values: lowest.refill }]
    : [];
  return html`${range}<div class="columns">
    <${Card} title="Requests" aside=${perStep}>
      <${Chart} title="Requests" history=${history} lines=${outcomeLines([history.key])} />
    <//>
    <${Card} title="Units and limit" aside=${perStep}>
      <${Chart} title="Units" history=${history} lines=${lowest ? [taken, lowest, ...sustained] : [taken]} />
    <//>
    ${!past.isLive && html`<${Events} past=${past} />`}
  </div>`;
}

/** @param {{ outlook: Explanation }} props */
function Usage({ outlook: { limits, allowed, limitName, estimated } }) {
  if (limits.length === 0) return html`<p class="empty">No counts are available for this key.</p>`;
  const rows = limits.map(({ name, summary, limit, remaining, resetAfterMs }) => {
    const denies = !allowed && name === limitName;
    const amount = `${estimated ? "about " : ""}${exact(limit - remaining)} of ${exact(limit)} used`;
    return html`<li key=${name}>
      <div class="line">
        <strong>${name}</strong>
        ${denies && html`<span class="badge bad">exceeded</span>`}
        <span class="number">${amount}</span>
      </div>
      <${Bar} share=${limit === 0 ? 0 : 1 - remaining / limit} tone=${denies ? "bad" : "accent"} />
      <p class="muted">${summary}${resetAfterMs > 0 && ` · full again in ${duration(resetAfterMs)}`}</p>
    </li>`;
  });
  return html`<ul class="rows">${rows}</ul>`;
}

/** @param {{ explanation: Explanation }} props */
function Override({ explanation: { override, policy, revision } }) {
  const { open } = useService();
  const mayChange = useMayChange()(policy);
  if (override === undefined) return undefined;
  const { key, origin, summary } = override;
  const remove = () => open(removeOverrideForm({ policy, key, revision }, override));
  return html`<${Card} title="Override" aside=${mayChange && origin && html`<button onClick=${remove}>Remove</button>`}>
    <div><${Key} value=${key} /><p class="lead">${withLocalTimes(summary)}</p><${Byline} ...${override} /></div>
  <//>`;
}

/** @param {{ denial: Denial }} props */
function PastDenial({ denial }) {
  const reason = DENIAL_WORDS.get(`(${denial.source})`) ?? DENIAL_WORDS.get(denial.limitName);
  const left = `${denial.limitName}: ${exact(denial.remaining)} of ${exact(denial.limit)} left`;
  const facts = {
    Time: localTime(denial.at),
    ...(reason ? { Reason: reason } : { Limit: left }),
    "Retry after": denial.retryAfterMs === null ? "never" : duration(denial.retryAfterMs),
    Node: denial.node,
    Revision: denial.revision,
  };
  return html`<${Card} title="The denial with this id"><${Facts} of=${facts} /><//>`;
}

/** @param {{ explanation: Explanation }} props */
function Source({ explanation }) {
  const { policy, key, cost, node, revision, fileHash, freshness } = explanation;
  /** @param {FormData} fields */
  const submit = (fields) => {
    location.hash = linkTo("key", { policy, key, cost: String(fields.get("cost")) });
  };
  const hash = explanation.code ? undefined : fileHash;
  return html`<${Card} title="About this answer">
    <p>${withLocalTimes(freshness)}</p>
    <${Facts} of=${{ Node: node, Revision: revision, "Policy hash": hash }} />
    <form class="line bottom" onSubmit=${withFields(submit)}>
      <label class="grow">Cost of the request
        <input name="cost" required defaultValue=${JSON.stringify(cost)} title='A number, or JSON: {"tokens": 1200}' />
      </label>
      <button>Apply</button>
    </form>
  <//>`;
}
