// The frame of the dashboard: navigation, warnings, the current page, and the open form.

import { render } from "preact";
import { useLayoutEffect, useState } from "preact/hooks";
import { hasToken, isAccessProblem, setToken, useResource } from "./api.js";
import { ChangeDialog } from "./change-dialog.js";
import { ChangesPage, undoForm } from "./changes-page.js";
import { Loading, PageHead, withCode } from "./components.js";
import { linkTo, pageOf, withLocalTimes } from "./format.js";
import { html } from "./html.js";
import { KeyPage } from "./key-page.js";
import { NodesPage } from "./nodes-page.js";
import { OverviewPage } from "./overview-page.js";
import { PolicyPage } from "./policy-page.js";
import { around } from "./range.js";
import { SearchForm, SearchPage } from "./search-page.js";
import { Service, useService } from "./service.js";
import { SignInPage } from "./sign-in-page.js";

/** @import { ChangeEntry, PolicyList, ServiceStatus } from "../src/node/resources.ts" */
/** @import { Problem } from "./api.js" */
/** @import { Form } from "./service.js" */

const PAGES = new Map([
  ["", OverviewPage],
  ["policy", PolicyPage],
  ["search", SearchPage],
  ["key", KeyPage],
  ["nodes", NodesPage],
  ["changes", ChangesPage],
]);
const MENU = { "": "Overview", nodes: "Nodes", changes: "Changes" };
const LOCAL_ONLY =
  "Only browsers on the dashboard's machine have access. Set TIDEGATE_ADMIN_TOKEN to sign in from elsewhere.";

const UnknownPage = () =>
  html`<${PageHead} title="Unknown page" note="Choose a page from the menu." />`;

function Dashboard() {
  const hash = useHash();
  const [form, open] = useState(/** @type {Form | undefined} */ (undefined));
  const [saved, setSaved] = useState(/** @type {ChangeEntry | undefined} */ (undefined));
  useLayoutEffect(() => setSaved(undefined), [hash]);
  /** @type {ReturnType<typeof useResource<ServiceStatus>>} */
  const status = useResource("status", undefined);
  const revisions = new Set(status.data?.nodes.map((node) => `${node.revision} ${node.fileHash}`));
  const version = [saved?.id, status.data?.traffic.length, ...revisions].sort().join();
  // Between changes, it is polled for the number of overrides, which may end.
  /** @type {ReturnType<typeof useResource<PolicyList>>} */
  const policies = useResource("policies", version, 10_000);
  const problem = status.problem ?? policies.problem;
  if (isAccessProblem(problem)) return html`<${SignInPage} problem=${problem} />`;
  if (!status.data || !policies.data) return html`<main><${Loading} problem=${problem} /></main>`;

  const { page, query } = pageOf(hash);
  return html`<${Service.Provider} value=${{ ...policies.data, status: status.data, version, open }}>
    <${Header} page=${page} isLive=${!problem} />
    <main tabindex="-1">
      <${Warnings} status=${status.data} problem=${problem} />
      <${PAGES.get(page) ?? UnknownPage} key=${hash} query=${query} />
      <div class="toast" role="status">
        ${saved && html`<${Saved} change=${saved} open=${open} dismiss=${() => setSaved(undefined)} />`}
      </div>
    </main>
    ${form && html`<${ChangeDialog} form=${form} saved=${setSaved} closed=${() => open(undefined)} />`}
  <//>`;
}

/** Returns the fragment of the URL. After a navigation, the keyboard continues at the top of the new page. */
function useHash() {
  const [hash, setHash] = useState(location.hash);
  useLayoutEffect(() => {
    addEventListener("hashchange", () => {
      setHash(location.hash);
      document.querySelector("main")?.focus();
      scrollTo(0, 0);
    });
  }, []);
  return hash || "#/";
}

/** @param {{ page: string, isLive: boolean }} props */
function Header({ page, isLive }) {
  const { caller, deployment } = useService().status;
  const links = Object.entries(MENU).map(
    ([name, label]) =>
      html`<a href=${linkTo(name)} aria-current=${name === page && "page"}>${label}</a>`,
  );
  const isLocal = !hasToken() && caller === "local";
  return html`<header>
    <p class="brand"><img src="dashboard/icon.svg" alt="" />
      <span>Tidegate<small title="Applications, Redis and deployment id">Deployment: ${deployment}</small></span>
    </p>
    <nav aria-label="Pages">${links}</nav>
    <${SearchForm} />
    <div class="actions caller">
      <span class="badge ${isLive ? "good" : "bad"}">${isLive ? "live" : "offline"}</span>
      <span class="muted" title=${isLocal ? LOCAL_ONLY : undefined}>
        ${isLocal ? "Local access only" : `Signed in as ${caller}`}
      </span>
      ${hasToken() && html`<button onClick=${() => setToken()}>Sign out</button>`}
    </div>
  </header>`;
}

/** @param {{ status: ServiceStatus, problem: Problem | undefined }} props */
function Warnings({ status: { nodes, degraded }, problem }) {
  const problems = [...new Set(nodes.flatMap((node) => node.problems))].map((sentence) => {
    const affected = nodes.filter((node) => node.problems.includes(sentence));
    const names = affected.map(({ name }) => name).join(", ");
    const [since] = affected.map(({ problemsSince }) => problemsSince).sort();
    return html`<${Linked} sentence="${names}: ${sentence}" since=${since} />`;
  });
  // The other sentences are causes or effects of an outage, if there is one.
  const since = TIME.exec(degraded.join())?.[0];
  const reasons = degraded.map((text) => html`<${Linked} sentence=${text} since=${since} />`);
  return html`${problem && warning("These figures are out of date", [`${problem.detail} Retrying…`], "bad")}
    ${warning("Degraded", reasons, "warn", 2)}
    ${warning("Needs attention", problems)}`;
}

/** Many nodes can fail at once, so later sentences are folded. @param {string} title @param {unknown[]} all */
function warning(title, all, tone = "warn", shown = 1) {
  const first = all.map((sentence) => html`<p>${sentence}</p>`);
  const others = first.splice(shown);
  const more = html`<details><summary>${others.length} more</summary>${others}</details>`;
  return (
    first.length > 0 &&
    html`<div class="notice ${tone}" role="alert">
      <strong>${title}</strong>${first}${others.length > 0 && more}
    </div>`
  );
}

const TIME = /\d{4}-[\d-]+T[\d:.]+Z/;
const PARTS = new RegExp(`(\`[^\`]+\`|(?<=policies\\.)[\\w-]+|(?<=change )#\\d+|${TIME.source})`);

/**
 * Links the policies, changes and times in a sentence. A sentence without any ends in a link to its cause.
 * @param {{ sentence: string, since: string | undefined }} props
 */
function Linked({ sentence, since }) {
  const { policies } = useService();
  const range = since ? { from: around(since).from } : {};
  /** @param {string} page @param {string} text */
  const link = (page, text, query = {}) => html`<a href=${linkTo(page, query, range)}>${text}</a>`;
  const parts = sentence.split(PARTS).map((part, index) => {
    if (index % 2 === 0) return part;
    if (TIME.test(part)) return link("", withLocalTimes(part));
    if (part.startsWith("#")) return html`<a href=${linkTo("changes", {}, {})}>${part}</a>`;
    const name = policies.find((policy) => policy.name === part.replaceAll("`", ""))?.name;
    return name ? link("policy", name, { name }) : part;
  });
  const shown = parts.map((part) => (typeof part === "string" ? withCode(part) : part));
  if (parts.some((part) => typeof part !== "string")) return shown;
  const isOverload = sentence.includes(" is overloaded: ");
  return html`${shown} · ${isOverload ? link("", "See the traffic") : link("nodes", "See the nodes")}`;
}

/** @param {{ change: ChangeEntry, open: (form: Form) => void, dismiss: () => void }} props */
function Saved({ change, open, dismiss }) {
  return html`<div class="notice good entry">
    <p><strong>Saved as #${change.revision}:</strong> ${withLocalTimes(change.summary)}</p>
    <div class="actions">
      ${change.canUndo && html`<button onClick=${() => open(undoForm(change, change.revision))}>Undo</button>`}
      <button onClick=${dismiss}>Dismiss</button>
    </div>
  </div>`;
}

render(html`<${Dashboard} />`, document.body);
