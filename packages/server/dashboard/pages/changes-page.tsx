// The log of the changes that were made at run time, with a button to undo each.

import type { ChangeEntry, ChangeList } from "../../src/node/resources.ts";
import { FormButton } from "../components/form-button.tsx";
import { Card, Facts, Loading, PageHead, ProblemNotice } from "../components/layout.tsx";
import { KeyLink, PolicyLink } from "../components/links.tsx";
import { FilterField, SearchResults, useSearch } from "../components/lists.tsx";
import { Byline } from "../components/origin.tsx";
import { RangePicker } from "../components/range-picker.tsx";
import { plural, withLocalTimes } from "../format.ts";
import { undoForm } from "../forms/undo-form.tsx";
import { useMayChange } from "../service.ts";
import { currentRange } from "../time-range.ts";

export function ChangesPage() {
  const { data, problem, text, setText, loadMore } = useSearch<ChangeList>(
    "changes",
    currentRange(),
  );

  return (
    <>
      <PageHead title="Changes" note="Changes made at run time, newest first" />
      <RangePicker noRangeLabel="All" />
      {data ? <ProblemNotice problem={problem} /> : <Loading problem={problem} />}
      {data && (
        <Card
          title={plural(data.total, "change")}
          aside={<FilterField label="Filter changes" value={text} onInput={setText} />}
        >
          <SearchResults
            rows={renderRows(data)}
            total={data.total}
            emptyText="No changes found."
            onMore={loadMore}
          />
        </Card>
      )}
    </>
  );
}

function renderRows({ changes, revision }: ChangeList) {
  const undoneIds = new Set(changes.map(({ undoes }) => undoes));
  return changes.map((change) => (
    <ChangeRow
      key={change.id}
      change={change}
      isUndone={undoneIds.has(change.id)}
      listRevision={revision}
    />
  ));
}

/** A change that adds a layer to a key has no state before it, and one that removes a layer has none after it. */
function BeforeAndAfter({ change: { beforeSummary, afterSummary } }: { change: ChangeEntry }) {
  if (beforeSummary === undefined && afterSummary === undefined) return undefined;

  const facts = {
    Before: withLocalTimes(beforeSummary ?? "nothing was replaced"),
    After: withLocalTimes(afterSummary ?? "cleared"),
  };
  return (
    <details>
      <summary>Before and after</summary>
      <Facts of={facts} />
    </details>
  );
}

interface ChangeRowProps {
  change: ChangeEntry;
  isUndone: boolean;
  /** The revision at which the list was read. An undo is based on it. */
  listRevision: number;
}

function ChangeRow({ change, isUndone, listRevision }: ChangeRowProps) {
  const mayChange = useMayChange(change.policy);
  const undoLabel = change.undoesRevision ? `undoes #${change.undoesRevision}` : "undo";

  return (
    <li class="entry">
      <div>
        <div class="actions">
          <span class="muted">#{change.revision}</span>
          <span class="badge">{change.kind}</span>
          {change.policy !== "*" && <PolicyLink name={change.policy} />}
          {change.key && (
            <>
              <span class="muted">›</span>
              <KeyLink policy={change.policy} value={change.key} />
            </>
          )}
          {change.undoes && <span class="badge accent">{undoLabel}</span>}
          {isUndone && <span class="badge">undone</span>}
          {change.conflict && <span class="badge warn">replaced after a partition</span>}
        </div>
        <p class="lead">{withLocalTimes(change.summary)}</p>
        <Byline origin={change} />
        <BeforeAndAfter change={change} />
      </div>
      {change.canUndo && mayChange && (
        <FormButton form={undoForm(change, listRevision)}>Undo</FormButton>
      )}
    </li>
  );
}
