// When a policy is replaced by a new version, the overrides that were set at run time move to that version. If a limit
// has got another id there, as by a new name, they follow it; see followed-limits.ts.

import { followId, followLimits } from "./followed-limits.ts";
import type { OverrideTable } from "./override-table.ts";

/**
 * Copies the written overrides that have not ended from `earlier` to `table`. It leaves out those of the option
 * `overrides`, because the new version has its own.
 * @returns the id of a limit that one of them replaced, if the policy no longer has it.
 * @throws TidegateError INVALID_OPTION if one does not fit the new version.
 */
export function inheritOverrides(
  table: OverrideTable,
  earlier: OverrideTable,
  nowUs: number,
): string | undefined {
  let lostId: string | undefined;
  for (const chain of earlier.written()) {
    const lasting = chain.filter(({ isOption, untilUs }) => !isOption && untilUs > nowUs);
    if (lasting.length === 0) continue;

    const { key } = lasting[0]!.options;
    const followed = lasting.map(({ options }) => followLimits(options, earlier.ids, table.ids));
    table.set(key, followed);

    // Each override should still replace the limits that it did, under their present ids.
    for (const [index, { effect, options }] of table.writtenOf(key).entries()) {
      const oldIds = lasting[index]!.effect?.replaced ?? [];
      const presentIds = oldIds.flatMap((id) => followId(id, earlier.ids, table.ids, options.plan));
      lostId ??= presentIds.find((id) => !effect?.replaced?.includes(id));
    }
  }
  return lostId;
}
