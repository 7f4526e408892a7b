// The search for a key in all policies. A part of a key finds the top keys that contain it.

import { useResource } from "./api.js";
import { Card, Key, Loading, PageHead, Rows, withFields } from "./components.js";
import { linkTo, withLocalTimes } from "./format.js";
import { Range, useHistory } from "./history.js";
import { html } from "./html.js";
import { currentRange } from "./range.js";
import { useService, useTraffic } from "./service.js";
import { TopKeys } from "./top-keys.js";

/** @import { Explanation, PolicyEntry } from "../src/node/resources.ts" */

export function SearchForm() {
  /** @param {FormData} fields */
  const submit = (fields) => {
    const key = String(fields.get("key")).trim();
    const id = /^(?:urn:tidegate:denial:)?(tgd_\S+)$/.exec(key)?.[1];
    if (key !== "") location.hash = id ? linkTo("key", { id }) : linkTo("search", { key });
  };
  return html`<form role="search" onSubmit=${withFields(submit)}>
    <input type="search" name="key" required aria-label="Key or denial id" placeholder="Key or denial id"
      autocomplete="off" autocapitalize="none" spellcheck=${false} />
    <button class="primary">Explain</button>
  </form>`;
}

/** @param {{ query: URLSearchParams }} props */
export function SearchPage({ query }) {
  const { policies } = useService();
  const past = useHistory();
  const key = query.get("key") ?? "";
  /** @param {"mostDenied" | "mostUsed"} ranking */
  const matches = (ranking) =>
    past.traffic
      .flatMap((traffic) => traffic[ranking].map((entry) => ({ ...entry, policy: traffic.policy })))
      .filter((entry) => !past.isHashed && entry.key.toLowerCase().includes(key.toLowerCase()))
      .sort((first, second) => second.count - first.count);
  /** @param {PolicyEntry} policy */
  const row = ({ name }) => html`<${Result} key=${name} target=${{ policy: name, key }} />`;
  return html`<${PageHead} title="Search" heading=${html`<${Key} value=${key} />`} note="All policies · ${past.note}" />
    <${Range} past=${past} />
    <div class="columns">
      <${TopKeys} title="Matches among most denied" unit="denials" tone="bad" keys=${matches("mostDenied")} />
      <${TopKeys} title="Matches among most used" unit="units" tone="accent" keys=${matches("mostUsed")} />
    </div>
    <${Card} title="This exact key">
      <${Rows} items=${policies} row=${row} size=${10} empty="No policies found." />
    <//>`;
}

/** @param {{ target: { policy: string, key: string } }} props */
function Result({ target }) {
  const { version } = useService();
  const query = new URLSearchParams({ ...target, ...currentRange() });
  /** @type {ReturnType<typeof useResource<Explanation>>} */
  const { data, problem } = useResource(`explain?${query}`, version, 5_000);
  const isKnown = data && !problem;
  const isLimited = useTraffic(target.policy)?.mostDenied.some(({ key }) => key === target.key);
  const denies = data?.allowed === false || data?.recent || isLimited;
  const [tone, word] = denies
    ? ["bad", data?.allowed === false ? "Denied" : data?.allowed ? "Partly denied" : "Was denied"]
    : data?.allowed
      ? ["good", "Allowed"]
      : ["", "Unknown"];
  return html`<li>
    <div class="line">
      <a href=${linkTo("key", target)}>${target.policy}</a>
      ${isKnown && html`<span class="badge ${tone}">${word}</span>`}
    </div>
    ${isKnown ? html`<p class="muted">${withLocalTimes((data.recent ?? data).summary)}</p>` : Loading({ problem })}
  </li>`;
}
