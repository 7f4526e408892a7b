// The overrides on the page of a policy, with the buttons that add, edit and remove them.

import { isMarkedExact, unmarkExact } from "tidegate/internal/options";
import type { OverrideEntry, OverridePage, PolicyEntry } from "../../src/node/resources.ts";
import { FormButton } from "../components/form-button.tsx";
import { Card, Loading } from "../components/layout.tsx";
import { KeyLink } from "../components/links.tsx";
import { FilterField, SearchResults, useSearch } from "../components/lists.tsx";
import { Byline } from "../components/origin.tsx";
import { withLocalTimes } from "../format.ts";
import { removeOverrideForm } from "../forms/key-forms.tsx";
import { editLayerForm, overrideForm } from "../forms/override-form.tsx";
import { useMayChange, useService } from "../service.ts";

/** The entry of `baseLimits` for keys without a plan. */
const NO_PLAN = "";

export function OverridesCard({ policy }: { policy: PolicyEntry }) {
  const service = useService();
  const mayChange = useMayChange(policy.name);
  const { data, problem, text, setText, loadMore } = useSearch<OverridePage>(
    `policies/${policy.name}/overrides`,
  );

  const revision = data?.revision ?? service.revision;
  const limits = policy.baseLimits[NO_PLAN] ?? [];
  const addForm = overrideForm({ policy: policy.name, revision, limits, baseLimits: limits });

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
  const target = { policy: policy.name, key, revision };
  const editForm = editLayerForm(policy, target, override);

  return (
    <li class="entry">
      <div>
        <KeyLink policy={policy.name} value={unmarkExact(key)} />
        {isMarkedExact(key) && <span class="badge">only this key</span>}
        <p>{withLocalTimes(summary)}</p>
        <Byline origin={origin} />
      </div>
      {mayChange && (
        <div class="actions">
          {origin && <FormButton form={removeOverrideForm(target, override)}>Remove</FormButton>}
          <FormButton form={editForm}>Edit</FormButton>
        </div>
      )}
    </li>
  );
}
