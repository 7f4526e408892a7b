// The bar at the top of every page: the menu, the search field and the caller.

import { hasToken, signOut } from "./api.ts";
import { readText, withFields } from "./components/form-events.ts";
import { linkTo } from "./routes.ts";
import { useService } from "./service.ts";

const MENU = [
  { page: "", label: "Overview" },
  { page: "nodes", label: "Nodes" },
  { page: "changes", label: "Changes" },
];

/** The id of a denial, alone or as the URN that a response has. */
const DENIAL_ID = /^(?:urn:tidegate:denial:)?(?<id>tgd_\S+)$/;

export function Header({ page, isOnline }: { page: string; isOnline: boolean }) {
  const { caller, deployment } = useService().status;

  return (
    <header>
      <p class="brand">
        <img src="dashboard/icon.svg" alt="" />
        <span>
          Tidegate
          <small title="Applications, Redis and deployment id">Deployment: {deployment}</small>
        </span>
      </p>
      <nav aria-label="Pages">
        {MENU.map((item) => (
          <a href={linkTo(item.page)} aria-current={item.page === page && "page"}>
            {item.label}
          </a>
        ))}
      </nav>
      <SearchForm />
      <div class="actions caller">
        <span class={`badge ${isOnline ? "good" : "bad"}`}>{isOnline ? "live" : "offline"}</span>
        <span class="muted">Signed in as {caller}</span>
        {hasToken() && (
          <button type="button" onClick={signOut}>
            Sign out
          </button>
        )}
      </div>
    </header>
  );
}

function SearchForm() {
  // Only the service gives its denials an id. The limiter of an application does not.
  const hasService = useService().status.nodes.some(
    (node) => !node.application && !node.isDashboard,
  );
  const label = hasService ? "Key or denial id" : "Key, or a part of it";

  return (
    // biome-ignore lint/a11y/useSemanticElements: a <search> element cannot be submitted.
    <form role="search" onSubmit={withFields(navigateToResult)}>
      <input
        type="search"
        name="key"
        required
        aria-label={label}
        placeholder={label}
        autocomplete="off"
        autocapitalize="none"
        spellcheck={false}
      />
      <button type="submit" class="primary">
        Explain
      </button>
    </form>
  );
}

function navigateToResult(fields: FormData) {
  const key = readText(fields, "key");
  if (key === "") return;

  const id = DENIAL_ID.exec(key)?.groups?.id;
  location.hash = id ? linkTo("key", { id }) : linkTo("search", { key });
}
