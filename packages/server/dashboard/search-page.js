// The search for a key in all policies. A part of a key finds the recorded keys that contain it.

import { useResource } from "./api.js";
import { Card, Key, KeyLink, Loading, PageHead, Rows, withFields } from "./components.js";
import { linkTo, plural, withLocalTimes } from "./format.js";
import { Range, useHistory } from "./history.js";
import { html } from "./html.js";
import { Release } from "./key-forms.js";
import { currentRange, lastMinutes } from "./range.js";
import { useService } from "./service.js";

/** @import { Explanation } from "../src/node/resources.ts" */
/** @typedef {{ policy: string, key: string, denied?: number }} Found */

export function SearchForm() {
  // Only a service gives its denials an id.
  const hasIds = useService().status.nodes.some((node) => !node.application && !node.isDashboard);
  const label = hasIds ? "Key or denial id" : "Key, or a part of it";
  /** @param {FormData} fields */
  const submit = (fields) => {
    const key = String(fields.get("key")).trim();
    const id = /^(?:urn:tidegate:denial:)?(tgd_\S+)$/.exec(key)?.[1];
    if (key !== "") location.hash = id ? linkTo("key", { id }) : linkTo("search", { key });
  };
  return html`<form role="search" onSubmit=${withFields(submit)}>
    <input type="search" name="key" required aria-label=${label} placeholder=${label}
      autocomplete="off" autocapitalize="none" spellcheck=${false} />
    <button class="primary">Explain</button>
  </form>`;
}

/** @param {{ query: URLSearchParams }} props */
export function SearchPage({ query }) {
  const { policies, status } = useService();
  const key = query.get("key") ?? "";
  const past = useHistory({ search: key });
  const words = key.toLowerCase().split(/\s+/);
  // The history is some seconds behind, and may have no readable keys.
  const live = (past.isLive ? status.traffic : [])
    .flatMap(({ policy, mostDenied, mostUsed }) =>
      [...mostDenied, ...mostUsed].map((entry) => ({ ...entry, policy })),
    )
    .filter((entry) => words.every((word) => entry.key.toLowerCase().includes(word)));
  const matches = [...(past.history?.matches ?? []), ...live]
    .sort((first, second) => Math.sign(second.denied) - Math.sign(first.denied))
    .filter((entry, index, all) => all.findIndex((other) => idOf(other) === idOf(entry)) === index);
  const exact = policies
    .map(({ name }) => ({ policy: name, key }))
    .filter((entry) => !matches.some((other) => idOf(other) === idOf(entry)));
  /** @param {Found} found */
  const row = (found) => html`<${Result} key=${idOf(found)} found=${found} />`;
  const head = html`<${PageHead} title="Search" heading=${html`<${Key} value=${key} />`}
    note="All policies · ${past.isLive ? "Traffic of the last hour" : past.note}" /><${Range} past=${past} />`;
  if (!past.history && !past.problem) return html`${head}<${Loading} />`;
  return html`${head}
    <${Card} title="Keys that contain it" aside="denied keys first; add a word to narrow the search">
      <${Rows} items=${matches} row=${row} size=${5} empty="No match was recorded. Try a longer time range." />
    <//>
    <${Card} title="This exact key">
      <${Rows} items=${exact} row=${row} size=${10} empty="No other policies." />
    <//>`;
}

/** @param {Found} found */
const idOf = ({ policy, key }) => `${policy} ${key}`;

/** @param {Explanation} explanation @param {unknown} wasDenied */
function badgeOf({ allowed, isUnused }, wasDenied) {
  if (allowed === false) return html`<span class="badge bad">Denied</span>`;
  if (wasDenied) return html`<span class="badge warn">Was denied</span>`;
  if (allowed && !isUnused) return html`<span class="badge good">Allowed</span>`;
  return html`<span class="badge">${isUnused ? "No counts" : "Unknown"}</span>`;
}

/** @param {{ found: Found }} props */
function Result({ found: { policy, key, denied } }) {
  const query = new URLSearchParams({ policy, key, ...(currentRange() ?? lastMinutes(15)) });
  /** @type {ReturnType<typeof useResource<Explanation>>} */
  const { data, problem } = useResource(`explain?${query}`, useService().version, 5_000);
  if (!data || problem) return html`<li><${Loading} problem=${problem} /></li>`;
  const past = data.recent?.summary ?? (denied ? `At least ${plural(denied, "denial")}.` : "");
  return html`<li class="entry">
    <div>
      <div class="actions">
        <${KeyLink} policy=${policy} value=${key} /><span class="badge cut">${policy}</span>${badgeOf(data, past)}
      </div>
      ${(past || !data.isUnused) && html`<p class="muted">${withLocalTimes(data.summary)} ${past}</p>`}
    </div>
    ${(data.allowed === false || (!data.allowed && past)) && html`<${Release} explanation=${data} />`}
  </li>`;
}
