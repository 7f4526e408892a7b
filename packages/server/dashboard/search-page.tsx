// The search for a key in all policies. A part of a key finds the recorded keys that contain it.

import type { Explanation } from "../src/node/resources.ts";
import { useResource } from "./api.ts";
import { Card, Key, KeyLink, Loading, PageHead, Rows, withFields } from "./components.tsx";
import { linkTo, plural, withLocalTimes } from "./format.ts";
import { Range, useHistory } from "./history.tsx";
import { Release } from "./key-forms.tsx";
import { currentRange, lastMinutes } from "./range.tsx";
import { useService } from "./service.ts";

interface Found {
  policy: string;
  key: string;
  denied?: number;
}

export function SearchForm() {
  // Only a service gives its denials an id.
  const hasIds = useService().status.nodes.some((node) => !node.application && !node.isDashboard);
  const label = hasIds ? "Key or denial id" : "Key, or a part of it";

  const submit = (fields: FormData) => {
    const key = String(fields.get("key")).trim();
    const id = /^(?:urn:tidegate:denial:)?(tgd_\S+)$/.exec(key)?.[1];
    if (key !== "") location.hash = id ? linkTo("key", { id }) : linkTo("search", { key });
  };

  return (
    // biome-ignore lint/a11y/useSemanticElements: a <search> element cannot be submitted.
    <form role="search" onSubmit={withFields(submit)}>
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

export function SearchPage({ query }: { query: URLSearchParams }) {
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
  const row = (found: Found) => <Result key={idOf(found)} found={found} />;

  const head = (
    <>
      <PageHead
        title="Search"
        heading={<Key value={key} />}
        note={`All policies · ${past.isLive ? "Traffic of the last hour" : past.note}`}
      />
      <Range past={past} />
    </>
  );

  if (!past.history && !past.problem) {
    return (
      <>
        {head}
        <Loading problem={past.problem} />
      </>
    );
  }

  return (
    <>
      {head}
      <Card title="Keys that contain it" aside="denied keys first; add a word to narrow the search">
        <Rows
          items={matches}
          row={row}
          size={5}
          empty="No match was recorded. Try a longer time range."
        />
      </Card>
      <Card title="This exact key">
        <Rows items={exact} row={row} size={10} empty="No other policies." />
      </Card>
    </>
  );
}

const idOf = ({ policy, key }: Found) => `${policy} ${key}`;

function badgeOf({ allowed, isUnused }: Explanation, wasDenied: unknown) {
  if (allowed === false) return <span class="badge bad">Denied</span>;
  if (wasDenied) return <span class="badge warn">Was denied</span>;
  if (allowed && !isUnused) return <span class="badge good">Allowed</span>;
  return <span class="badge">{isUnused ? "No counts" : "Unknown"}</span>;
}

function Result({ found: { policy, key, denied } }: { found: Found }) {
  const query = new URLSearchParams({ policy, key, ...(currentRange() ?? lastMinutes(15)) });

  const { data, problem } = useResource<Explanation>(
    `explain?${query}`,
    useService().version,
    5_000,
  );

  if (!data || problem) {
    return (
      <li>
        <Loading problem={problem} />
      </li>
    );
  }

  const past = data.recent?.summary ?? (denied ? `At least ${plural(denied, "denial")}.` : "");

  return (
    <li class="entry">
      <div>
        <div class="actions">
          <KeyLink policy={policy} value={key} />
          <span class="badge cut">{policy}</span>
          {badgeOf(data, past)}
        </div>
        {(past || !data.isUnused) && (
          <p class="muted">
            {withLocalTimes(data.summary)} {past}
          </p>
        )}
      </div>
      {(data.allowed === false || (!data.allowed && past)) && <Release explanation={data} />}
    </li>
  );
}
