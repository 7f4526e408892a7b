// Small components that several pages use.

import { useEffect, useState } from "preact/hooks";
import { useResource } from "./api.js";
import { exact, linkTo, localTime, percent, short } from "./format.js";
import { html } from "./html.js";
import { useService } from "./service.js";

/** @import { ComponentChildren as Children } from "preact" */
/** @import { PolicyEntry, PolicyTraffic } from "../src/node/resources.ts" */

/** @param {{ title: string, heading?: Children, note?: Children, children?: Children }} props */
export function PageHead({ title, heading = title, note, children }) {
  useEffect(() => {
    document.title = `${title} · Tidegate`;
  }, [title]);
  return html`<div class="page-head">
    <div><h1>${heading}</h1><p class="muted">${note}</p></div>
    ${children && html`<div class="actions">${children}</div>`}
  </div>`;
}

/** @param {{ title: Children, aside?: Children, children: Children }} props */
export function Card({ title, aside, children }) {
  return html`<section class="card">
    <div class="card-head"><h2>${title}</h2><div class="actions muted">${aside}</div></div>
    ${children}
  </section>`;
}

/** Shows the names between backticks as code. @param {string} sentence */
export const withCode = (sentence) =>
  sentence.split(/`([^`]+)`/).map((part, index) => (index % 2 ? html`<code>${part}</code>` : part));

/** Strangers choose keys, so invisible characters are shown as escapes. @param {{ value: string }} props */
export function Key({ value }) {
  const visible = value.replace(
    /[\p{C}\u2028\u2029]|^\s|\s$/gu,
    (character) => `\\u{${character.codePointAt(0)?.toString(16)}}`,
  );
  return html`<bdi class="key" title=${visible}>${visible}</bdi>`;
}

/** @param {{ policy: string, value: string }} props */
export function KeyLink({ policy, value }) {
  return html`<a class="cut" href=${linkTo("key", { policy, key: value })}><${Key} value=${value} /></a>`;
}

/** @param {{ name: string }} props */
export const PolicyLink = ({ name }) => html`<a href=${linkTo("policy", { name })}>${name}</a>`;

/** @param {Pick<PolicyEntry, "code">} props */
export function Reach({ code }) {
  if (code === undefined) return undefined;
  const names = code.applications.join(", ");
  return code.isRunning
    ? html`<p class="muted">Changes reach only the processes of ${names} that have joined.</p>`
    : html`<p class="notice warn">No process of ${names} is connected. Changes apply when one joins.</p>`;
}

/** @param {Pick<PolicyEntry, "origin" | "code">} props */
export function Byline({ origin, code }) {
  const source = useService().status.servesExamples
    ? "Example policy"
    : "From the configuration file";
  if (code && !origin)
    return html`<p class="muted">From the code of ${code.applications.join(", ")}</p>`;
  if (origin === undefined) return html`<p class="muted">${source}</p>`;
  const { reason, author, caller, at } = origin;
  const by = author === caller ? author : `${author} (as ${caller})`;
  return html`<p class="muted">“${reason}” · ${by === "local" ? "a local user" : by} · ${localTime(at)}</p>`;
}

/** @param {{ problem: import("./api.js").Problem | undefined }} props */
export const ProblemNotice = ({ problem }) =>
  problem && html`<p class="notice bad" role="alert">${problem.detail}</p>`;

/** @param {{ problem: import("./api.js").Problem | undefined }} props */
export function Loading({ problem }) {
  return ProblemNotice({ problem }) ?? html`<p class="empty" aria-busy="true">Loading…</p>`;
}

/** Names with values. Omits undefined values. @param {{ of: Record<string, Children>, kind?: string }} props */
export function Facts({ of, kind = "facts" }) {
  const facts = Object.entries(of).filter(([, value]) => value !== undefined);
  return html`<dl class=${kind}>
    ${facts.map(([name, value]) => html`<div key=${name}><dt>${name}</dt><dd>${value}</dd></div>`)}
  </dl>`;
}

/**
 * Returns the sums of some traffic, for Facts.
 * @param {readonly (Pick<PolicyTraffic, "allowed" | "denied" | "distinctKeys" | "degraded"> | undefined)[]} traffic
 * @param {boolean} isPartial whether an unknown part is missing
 */
export function trafficFacts(traffic, isPartial) {
  /** @param {"allowed" | "denied" | "distinctKeys" | "degraded"} name */
  const sum = (name) => traffic.reduce((total, one) => total + (one?.[name] ?? 0), 0);
  const denied = sum("denied");
  const requests = sum("allowed") + denied;
  const share = html`<small>${percent(denied, requests)}</small>`;
  return {
    Requests: html`${short(requests)}${isPartial && html` <small>+ unknown</small>`}`,
    Denied: denied > 0 ? html`<span class="bad">${short(denied)}</span> ${share}` : "0",
    "Distinct keys": short(sum("distinctKeys")),
    Degraded:
      sum("degraded") > 0 ? html`<span class="warn">${short(sum("degraded"))}</span>` : undefined,
  };
}

/** Illustrates a number that stands beside it. @param {{ share: number, tone: string }} props */
export function Bar({ share, tone }) {
  return html`<div class="bar ${tone}"><div style=${{ width: `${100 * share}%` }} /></div>`;
}

/**
 * A list that renders a limited number of rows, and more on demand.
 * @template T
 * @param {{ items: readonly T[], row: (item: T) => Children, empty: string, size?: number }} props
 */
export function Rows({ items, row, empty, size = 25 }) {
  const [shown, setShown] = useState(size);
  if (items.length === 0) return html`<p class="empty">${empty}</p>`;
  const more = html`<button class="more" onClick=${() => setShown(2 * shown)}>
    Show more (${exact(items.length - shown)} left)
  </button>`;
  return html`<ul class="rows">${items.slice(0, shown).map(row)}</ul>${items.length > shown && more}`;
}

/** Returns a search field, its text, and a test for it. @param {string} label */
export function useFilter(label) {
  const [text, setText] = useState("");
  return {
    text,
    field: html`<input type="search" class="filter" aria-label=${label} placeholder=${label}
      value=${text} onInput=${withValue(setText)} />`,
    matches: (/** @type {string} */ value) => value.toLowerCase().includes(text.toLowerCase()),
  };
}

/** The most items that the service sends at once. */
const MAX_PAGE = 1_000;

/**
 * Polls the start of a list that the service searches. Returns the search field, and a function that renders the rows.
 * @template {{ total: number }} Page
 * @param {string} path @param {unknown} version @param {string} label @param {object} filter further parameters
 */
export function useSearch(path, version, label, filter = {}) {
  const { text: search, field } = useFilter(label);
  const [limit, setLimit] = useState(25);
  const query = new URLSearchParams({ ...filter, search, limit: String(limit) });
  /** @type {ReturnType<typeof useResource<Page>>} */
  const resource = useResource(`${path}?${query}`, version, 10_000);
  /** @param {readonly Children[]} items @param {string} empty */
  const rows = (items, empty) => {
    if (items.length === 0) return html`<p class="empty">${empty}</p>`;
    const left = (resource.data?.total ?? 0) - items.length;
    const more =
      items.length < MAX_PAGE
        ? html`<button class="more" onClick=${() => setLimit(Math.min(2 * limit, MAX_PAGE))}>
            Show more (${exact(left)} left)
          </button>`
        : html`<p class="empty">Filter to find the other ${exact(left)}.</p>`;
    return html`<ul class="rows">${items}</ul>${left > 0 && more}`;
  };
  return { ...resource, field, rows };
}

/** Returns a listener that passes the value of its field. @param {(value: string) => void} receive */
export function withValue(receive) {
  return (/** @type {{ currentTarget: HTMLInputElement }} */ event) =>
    receive(event.currentTarget.value);
}

/** Returns a listener that passes the fields of its form. @param {(fields: FormData) => void} receive */
export function withFields(receive) {
  return (/** @type {SubmitEvent & { currentTarget: HTMLFormElement }} */ event) => {
    event.preventDefault();
    receive(new FormData(event.currentTarget));
  };
}
