// The record of changes, with undo.

import type { ChangeEntry, ChangeList } from "../src/node/resources.ts";
import {
  Byline,
  Card,
  Facts,
  Key,
  KeyLink,
  Loading,
  PageHead,
  PolicyLink,
  ProblemNotice,
  useSearch,
} from "./components.tsx";
import { plural, withLocalTimes } from "./format.ts";
import { currentRange, RangePicker } from "./range.tsx";
import { type Form, useMayChange, useService } from "./service.ts";

export function ChangesPage() {
  const { open, version } = useService();
  const mayChange = useMayChange();

  const { data, problem, field, rows } = useSearch<ChangeList>(
    "changes",
    version,
    "Filter changes",
    currentRange(),
  );

  const head = (
    <>
      <PageHead title="Changes" note="Changes made at run time, newest first" />
      <RangePicker present="All" />
    </>
  );

  if (data === undefined) {
    return (
      <>
        {head}
        <Loading problem={problem} />
      </>
    );
  }

  const undone = new Set(data.changes.map(({ undoes }) => undoes));

  const row = (change: ChangeEntry) => (
    <li key={change.id} class="entry">
      <div>
        <div class="actions">
          <span class="muted">#{change.revision}</span>
          <span class="badge">{change.kind}</span>
          <PolicyLink name={change.policy} />
          {change.key && (
            <>
              <span class="muted">›</span>
              <KeyLink policy={change.policy} value={change.key} />
            </>
          )}
          {change.undoes && <span class="badge accent">{describeUndo(change)}</span>}
          {undone.has(change.id) && <span class="badge">undone</span>}
          {change.conflict && <span class="badge warn">replaced after a partition</span>}
        </div>
        <p class="lead">{withLocalTimes(change.summary)}</p>
        <Byline origin={change} />
        <details>
          <summary>Before and after</summary>
          <Facts of={{ Before: definition(change.before), After: definition(change.after) }} />
        </details>
      </div>
      {change.canUndo && mayChange(change.policy) && (
        <button type="button" onClick={() => open(undoForm(change, data.revision))}>
          Undo
        </button>
      )}
    </li>
  );

  return (
    <>
      {head}
      <ProblemNotice problem={problem} />
      <Card title={plural(data.total, "change")} aside={field}>
        {rows(data.changes.map(row), "No changes found.")}
      </Card>
    </>
  );
}

export function undoForm(change: ChangeEntry, revision: number): Form {
  const facts = {
    Policy: change.policy,
    Key: change.key && <Key value={change.key} />,
    Change: withLocalTimes(change.summary),
    "Back to": change.before === null ? `no ${change.kind}` : definition(change.before),
  };

  return {
    title: `Undo change #${change.revision}`,
    action: "Undo",
    content: <Facts of={facts} />,
    method: "POST",
    path: `changes/${encodeURIComponent(change.id)}/undo`,
    revision,
  };
}

const describeUndo = ({ undoesRevision }: ChangeEntry) =>
  undoesRevision ? `undoes #${undoesRevision}` : "undo";

const definition = (value: ChangeEntry["before"]) =>
  value === null ? "none" : <pre>{asText(value, "\n").trim() || "no counts are known"}</pre>;

/** Similar to the configuration file, with one line for each limit. */
function asText(value: unknown, separator = ", "): string {
  if (Array.isArray(value)) return value.map((item) => `\n- ${asText(item)}`).join("");
  if (typeof value !== "object" || value === null) return String(value);
  return Object.entries(value)
    .map(([name, inner]) => `${name}: ${asText(inner)}`)
    .join(separator);
}
