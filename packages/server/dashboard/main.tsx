// The entry point of the dashboard. It polls the service, and renders the page of the URL and the open form.

import { type FunctionComponent, render } from "preact";
import { useLayoutEffect, useState } from "preact/hooks";
import type { ServiceStatus } from "../src/node/reports/status-resources.ts";
import type { ChangeEntry, PolicyList } from "../src/node/resources.ts";
import { isAccessProblem, signInByLink } from "./api.ts";
import { FormButton } from "./components/form-button.tsx";
import { Loading, PageHead } from "./components/layout.tsx";
import { withLocalTimes } from "./format.ts";
import { ChangeDialog } from "./forms/change-dialog.tsx";
import { undoForm } from "./forms/undo-form.tsx";
import { Header } from "./header.tsx";
import { ChangesPage } from "./pages/changes-page.tsx";
import { KeyPage } from "./pages/key-page.tsx";
import { NodesPage } from "./pages/nodes-page.tsx";
import { OverviewPage } from "./pages/overview-page.tsx";
import { PolicyPage } from "./pages/policy-page.tsx";
import { SearchPage } from "./pages/search-page.tsx";
import { SignInPage } from "./pages/sign-in-page.tsx";
import { parseRoute } from "./routes.ts";
import { type ChangeForm, ServiceContext } from "./service.ts";
import { SLOW_POLL_MS, useResource } from "./use-resource.ts";
import { Warnings } from "./warnings.tsx";

const PAGES = new Map<string, FunctionComponent<{ query: URLSearchParams }>>([
  ["", OverviewPage],
  ["policy", PolicyPage],
  ["search", SearchPage],
  ["key", KeyPage],
  ["nodes", NodesPage],
  ["changes", ChangesPage],
]);

function Dashboard() {
  const hash = useHash();
  const [form, setForm] = useState<ChangeForm>();
  const [savedChange, setSavedChange] = useState<ChangeEntry>();
  const dismissToast = () => setSavedChange(undefined);
  useLayoutEffect(dismissToast, [hash]);

  const status = useResource<ServiceStatus>("status");
  const refreshKey = createRefreshKey(status.data, savedChange);
  // Overrides expire, so their number can differ even without a change of the configuration.
  const policies = useResource<PolicyList>("policies", { refreshKey, intervalMs: SLOW_POLL_MS });

  const problem = status.problem ?? policies.problem;
  if (problem && isAccessProblem(problem)) return <SignInPage problem={problem} />;
  if (!status.data || !policies.data) {
    return (
      <main>
        <Loading problem={problem} />
      </main>
    );
  }

  const { page, query } = parseRoute(hash);
  const Page = PAGES.get(page) ?? UnknownPage;
  const service = { ...policies.data, status: status.data, refreshKey, openForm: setForm };

  return (
    <ServiceContext.Provider value={service}>
      <Header page={page} isOnline={!problem} />
      <main tabIndex={-1}>
        <Warnings problem={problem} />
        <Page key={hash} query={query} />
        <div class="toast" role="status">
          {savedChange && <SavedToast change={savedChange} onDismiss={dismissToast} />}
        </div>
      </main>
      {form && (
        <ChangeDialog form={form} onSaved={setSavedChange} onClose={() => setForm(undefined)} />
      )}
    </ServiceContext.Provider>
  );
}

/** Pages load their data again whenever this text changes, which it does if the configuration may have changed. */
function createRefreshKey(status: ServiceStatus | undefined, savedChange: ChangeEntry | undefined) {
  const policyCount = status?.traffic.length;
  const nodeRevisions = new Set(status?.nodes.map((node) => `${node.revision} ${node.fileHash}`));
  return [savedChange?.id, policyCount, ...[...nodeRevisions].sort()].join();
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

function UnknownPage() {
  return <PageHead title="Unknown page" note="Choose a page from the menu." />;
}

function SavedToast({ change, onDismiss }: { change: ChangeEntry; onDismiss: () => void }) {
  return (
    <div class="notice good entry">
      <p>
        <strong>Saved as #{change.revision}:</strong> {withLocalTimes(change.summary)}
      </p>
      <div class="actions">
        {change.canUndo && <FormButton form={undoForm(change, change.revision)}>Undo</FormButton>}
        <button type="button" onClick={onDismiss}>
          Dismiss
        </button>
      </div>
    </div>
  );
}

// A link that is pasted into an open tab changes only the fragment, and does not load the page again.
addEventListener("hashchange", signInByLink);
if (!signInByLink()) render(<Dashboard />, document.body);
