// The overrides on the page of a policy, with the buttons that add and edit them.

import { isMarkedExact, unmarkExact } from "tidegate/internal/options";
import type { OverrideEntry, OverridePage, PolicyEntry } from "../../src/node/resources.ts";
import { FormButton } from "../components/form-button.tsx";
import { Card, Loading } from "../components/layout.tsx";
import { KeyLink } from "../components/links.tsx";
import { FilterField, SearchResults, useSearch } from "../components/lists.tsx";
import { Byline } from "../components/origin.tsx";
import { withLocalTimes } from "../format.ts";
import { settingsForm } from "../forms/settings-form.tsx";
import { useMayChange, useService } from "../service.ts";

export function OverridesCard({ policy }: { policy: PolicyEntry }) {
  const service = useService();
  const mayChange = useMayChange(policy.name);
  const { data, problem, text, setText, loadMore } = useSearch<OverridePage>(
    `policies/${policy.name}/overrides`,
  );

  const revision = data?.revision ?? service.revision;
  const addForm = settingsForm({ policy: policy.name, revision });

  const controls = (
    <>
      {policy.overrideCount > 0 && (
        <FilterField label="Filter overrides" value={text} onInput={setText} />
      )}
      {mayChange && <FormButton form={addForm}>Add override</FormButton>}
    </>
  );
  const renderRow = (override: OverrideEntry) => (
    <OverrideRow key={override.key} policy={policy} override={override} revision={revision} />
  );

  return (
    <Card title="Overrides" aside={controls}>
      {data ? (
        <SearchResults
          rows={data.overrides.map(renderRow)}
          total={data.total}
          emptyText="No overrides found."
          onMore={loadMore}
        />
      ) : (
        <Loading problem={problem} />
      )}
    </Card>
  );
}

interface OverrideRowProps {
  policy: PolicyEntry;
  override: OverrideEntry;
  revision: number;
}

function OverrideRow({ policy, override, revision }: OverrideRowProps) {
  const mayChange = useMayChange(policy.name);
  const { key, origin, summary } = override;
  const editForm = settingsForm({ policy: policy.name, key, revision, mayBeExact: false });

  return (
    <li class="entry">
      <div>
        <KeyLink policy={policy.name} value={unmarkExact(key)} />
        {isMarkedExact(key) && <span class="badge">only this key</span>}
        <p>{withLocalTimes(summary)}</p>
        <Byline origin={origin} />
      </div>
      {mayChange && <FormButton form={editForm}>Edit</FormButton>}
    </li>
  );
}
