// The parts of the table of a key's settings, which its page and its form share.

import type { ComponentChildren } from "preact";
import type { Setting } from "../../src/node/reports/explanation-resources.ts";
import { formatTime } from "../format.ts";
import { useService } from "../service.ts";

export function SettingsTable({
  columns,
  children,
}: {
  columns: string[];
  children: ComponentChildren;
}) {
  return (
    <div class="table settings">
      <table>
        <thead>
          <tr>
            {columns.map((column) => (
              <th scope="col">{column}</th>
            ))}
          </tr>
        </thead>
        <tbody>{children}</tbody>
      </table>
    </div>
  );
}

/** Leaves out the plan if the policy has none, and the billing day if it would move no limit. */
export function useRelevant(policy: string, settings: readonly Setting[]): Setting[] {
  const { baseLimits = {} } = useService().policies.find(({ name }) => name === policy) ?? {};
  const limits = [
    ...Object.values(baseLimits).flat(),
    ...settings.flatMap(({ now }) => now.value?.limits ?? []),
  ];
  const hasNoUse: Record<string, boolean> = {
    plan: Object.keys(baseLimits).length === 1,
    billingDay: !limits.some(({ algorithm }) => algorithm === "calendar-window"),
  };
  return settings.filter(
    ({ setting, now, changes }) => !hasNoUse[setting] || now.value || changes.length > 0,
  );
}

/** The value of a setting, and the one that follows it. Without a row, the key does not have that setting. */
export function Outlook({ row }: { row: Setting | undefined }) {
  return (
    <output>
      <strong>{row?.now.summary ?? "none"}</strong>
      {row?.until && ` until ${formatTime(row.until)}, then ${row.afterwards?.summary}`}
    </output>
  );
}
