// The settings of a key: for each, the value now, its source, its end, and the value afterwards.

import { unmarkExact } from "tidegate/internal/options";
import type {
  Explanation,
  Setting,
  SettingState,
} from "../../src/node/reports/explanation-resources.ts";
import type { OverrideEntry } from "../../src/node/resources.ts";
import { FormButton } from "../components/form-button.tsx";
import { Card } from "../components/layout.tsx";
import { Key } from "../components/links.tsx";
import { Byline } from "../components/origin.tsx";
import { SettingsTable, useRelevant } from "../components/settings-table.tsx";
import { formatTime, withLocalTimes } from "../format.ts";
import { removalForm } from "../forms/settings-form.tsx";
import { useMayChange } from "../service.ts";

const SOURCES = { policy: "The policy", plan: "The plan", request: "Its last request" };

export function SettingsCard({ explanation }: { explanation: Explanation }) {
  const settings = useRelevant(explanation.policy, explanation.settings);

  return (
    <Card title="Settings">
      <SettingsTable columns={["Setting", "Now", "Source", "Until", "Afterwards"]}>
        {settings.map((row) => (
          <SettingRow key={row.setting} row={row} explanation={explanation} />
        ))}
      </SettingsTable>
    </Card>
  );
}

function SettingRow({ row, explanation }: { row: Setting; explanation: Explanation }) {
  const { policy, revision, code } = explanation;
  const { label, now, until, afterwards, changes } = row;
  const mayChange = useMayChange(policy);
  const isBlockedInStore = row.setting === "block" && explanation.blocked && !now.value;

  const changeOf = (state: SettingState | undefined) =>
    changes.find(
      ({ origin, until: end }) =>
        origin?.id === state?.origin?.id && !(state === afterwards && end === until),
    );
  const covered = changes.filter(
    (change) => change !== changeOf(now) && change !== changeOf(afterwards),
  );

  function renderSource(
    { source, key, origin }: Pick<SettingState, "source" | "key" | "origin">,
    change?: OverrideEntry,
  ) {
    if (key === undefined) return <p class="muted">{SOURCES[source as keyof typeof SOURCES]}</p>;
    return (
      <div class="entry">
        <div>
          {unmarkExact(key) !== explanation.key && <Key value={key} />}
          <Byline origin={origin} code={code} />
        </div>
        {mayChange && change && (
          <FormButton form={removalForm({ policy, key, revision }, row, change)}>Remove</FormButton>
        )}
      </div>
    );
  }

  return (
    <tr>
      <th scope="row">{label}</th>
      <td data-label="Now">
        <strong>{isBlockedInStore ? "blocked by a denial or by block()" : now.summary}</strong>
      </td>
      <td data-label="Source">
        {(now.value || now.key) && renderSource(now, changeOf(now))}
        {covered.map((change) => (
          <>
            <p>Covered: {withLocalTimes(change.summary)}</p>
            {renderSource({ ...change, source: "change" }, change)}
          </>
        ))}
      </td>
      <td data-label={until && "Until"}>{until && formatTime(until)}</td>
      <td data-label={until && "Afterwards"}>
        {afterwards?.summary}
        {afterwards?.value && renderSource(afterwards, changeOf(afterwards))}
      </td>
    </tr>
  );
}
