// The frame of the dashboard: navigation, warnings, the current page, and the open form.

import { type ComponentChildren, type FunctionComponent, render } from "preact";
import { useLayoutEffect, useState } from "preact/hooks";
import type { ChangeEntry, PolicyList, ServiceStatus } from "../src/node/resources.ts";
import { hasToken, isAccessProblem, type Problem, setToken, useResource } from "./api.ts";
import { ChangeDialog } from "./change-dialog.tsx";
import { ChangesPage, undoForm } from "./changes-page.tsx";
import { Loading, PageHead, withCode } from "./components.tsx";
import { linkTo, pageOf, withLocalTimes } from "./format.ts";
import { KeyPage } from "./key-page.tsx";
import { NodesPage } from "./nodes-page.tsx";
import { OverviewPage } from "./overview-page.tsx";
import { PolicyPage } from "./policy-page.tsx";
import { around } from "./range.tsx";
import { SearchForm, SearchPage } from "./search-page.tsx";
import { type Form, Service, useService } from "./service.ts";
import { SignInPage } from "./sign-in-page.tsx";

const PAGES = new Map<string, FunctionComponent<{ query: URLSearchParams }>>([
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

function UnknownPage() {
  return <PageHead title="Unknown page" note="Choose a page from the menu." />;
}

function Dashboard() {
  const hash = useHash();
  const [form, open] = useState<Form>();
  const [saved, setSaved] = useState<ChangeEntry>();
  useLayoutEffect(() => setSaved(undefined), [hash]);
  const status = useResource<ServiceStatus>("status", undefined);
  const revisions = new Set(status.data?.nodes.map((node) => `${node.revision} ${node.fileHash}`));
  const version = [saved?.id, status.data?.traffic.length, ...revisions].sort().join();
  // Between changes, it is polled for the number of overrides, which may end.
  const policies = useResource<PolicyList>("policies", version, 10_000);
  const problem = status.problem ?? policies.problem;
  if (problem && isAccessProblem(problem)) return <SignInPage problem={problem} />;
  if (!status.data || !policies.data) {
    return (
      <main>
        <Loading problem={problem} />
      </main>
    );
  }

  const { page, query } = pageOf(hash);
  const Page = PAGES.get(page) ?? UnknownPage;

  return (
    <Service.Provider value={{ ...policies.data, status: status.data, version, open }}>
      <Header page={page} isLive={!problem} />
      <main tabIndex={-1}>
        <Warnings status={status.data} problem={problem} />
        <Page key={hash} query={query} />
        <div class="toast" role="status">
          {saved && <Saved change={saved} open={open} dismiss={() => setSaved(undefined)} />}
        </div>
      </main>
      {form && <ChangeDialog form={form} saved={setSaved} closed={() => open(undefined)} />}
    </Service.Provider>
  );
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

function Header({ page, isLive }: { page: string; isLive: boolean }) {
  const { caller, deployment } = useService().status;

  const links = Object.entries(MENU).map(([name, label]) => (
    <a href={linkTo(name)} aria-current={name === page && "page"}>
      {label}
    </a>
  ));

  const isLocal = !hasToken() && caller === "local";

  return (
    <header>
      <p class="brand">
        <img src="dashboard/icon.svg" alt="" />
        <span>
          Tidegate
          <small title="Applications, Redis and deployment id">Deployment: {deployment}</small>
        </span>
      </p>
      <nav aria-label="Pages">{links}</nav>
      <SearchForm />
      <div class="actions caller">
        <span class={`badge ${isLive ? "good" : "bad"}`}>{isLive ? "live" : "offline"}</span>
        <span class="muted" title={isLocal ? LOCAL_ONLY : undefined}>
          {isLocal ? "Local access only" : `Signed in as ${caller}`}
        </span>
        {hasToken() && (
          <button type="button" onClick={() => setToken()}>
            Sign out
          </button>
        )}
      </div>
    </header>
  );
}

interface WarningsProps {
  status: ServiceStatus;
  problem: Problem | undefined;
}

function Warnings({ status: { nodes, degraded }, problem }: WarningsProps) {
  const problems = [...new Set(nodes.flatMap((node) => node.problems))].map((sentence) => {
    const affected = nodes.filter((node) => node.problems.includes(sentence));
    const names = affected.map(({ name }) => name).join(", ");
    const [since] = affected.map(({ problemsSince }) => problemsSince).sort();
    return <Linked sentence={`${names}: ${sentence}`} since={since} />;
  });

  // The other sentences are causes or effects of an outage, if there is one.
  const since = TIME.exec(degraded.join())?.[0];
  const reasons = degraded.map((text) => <Linked sentence={text} since={since} />);

  return (
    <>
      {problem && warning("These figures are out of date", [`${problem.detail} Retrying…`], "bad")}
      {warning("Degraded", reasons, "warn", 2)}
      {warning("Needs attention", problems)}
    </>
  );
}

/** Many nodes can fail at once, so later sentences are folded. */
function warning(title: string, all: ComponentChildren[], tone = "warn", shown = 1) {
  const first = all.map((sentence) => <p>{sentence}</p>);
  const others = first.splice(shown);

  const more = (
    <details>
      <summary>{others.length} more</summary>
      {others}
    </details>
  );

  return (
    first.length > 0 && (
      <div class={`notice ${tone}`} role="alert">
        <strong>{title}</strong>
        {first}
        {others.length > 0 && more}
      </div>
    )
  );
}

const TIME = /\d{4}-[\d-]+T[\d:.]+Z/;
const PARTS = new RegExp(`(\`[^\`]+\`|(?<=policies\\.)[\\w-]+|(?<=change )#\\d+|${TIME.source})`);

/** Links the policies, changes and times in a sentence. A sentence without any ends in a link to its cause. */
function Linked({ sentence, since }: { sentence: string; since: string | undefined }) {
  const { policies } = useService();
  const range = since ? { from: around(since).from } : {};
  const link = (page: string, text: string, query = {}) => (
    <a href={linkTo(page, query, range)}>{text}</a>
  );

  const parts = sentence.split(PARTS).map((part, index) => {
    if (index % 2 === 0) return part;
    if (TIME.test(part)) return link("", withLocalTimes(part));
    if (part.startsWith("#")) return <a href={linkTo("changes", {}, {})}>{part}</a>;

    const name = policies.find((policy) => policy.name === part.replaceAll("`", ""))?.name;
    return name ? link("policy", name, { name }) : part;
  });

  const shown = parts.map((part) => (typeof part === "string" ? withCode(part) : part));
  if (parts.some((part) => typeof part !== "string")) return shown;

  const isOverload = sentence.includes(" is overloaded: ");

  return (
    <>
      {shown} · {isOverload ? link("", "See the traffic") : link("nodes", "See the nodes")}
    </>
  );
}

interface SavedProps {
  change: ChangeEntry;
  open: (form: Form) => void;
  dismiss: () => void;
}

function Saved({ change, open, dismiss }: SavedProps) {
  return (
    <div class="notice good entry">
      <p>
        <strong>Saved as #{change.revision}:</strong> {withLocalTimes(change.summary)}
      </p>
      <div class="actions">
        {change.canUndo && (
          <button type="button" onClick={() => open(undoForm(change, change.revision))}>
            Undo
          </button>
        )}
        <button type="button" onClick={dismiss}>
          Dismiss
        </button>
      </div>
    </div>
  );
}

render(<Dashboard />, document.body);
