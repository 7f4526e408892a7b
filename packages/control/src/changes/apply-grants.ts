// Passes the grants in the log of changes to the limiter. It keeps them apart from its policies, so they need no build.

import type { PolicyEntries } from "tidegate/internal";
import type { Grant } from "tidegate/internal/service";
import type { Change } from "./change.ts";
import type { ChangeLog } from "./change-log.ts";

export interface GrantOptions {
  readonly entries: PolicyEntries;
  readonly log: ChangeLog;
}

/** Sets the latest value of each grant that one of these changes is about. */
export function applyGrants({ entries, log }: GrantOptions, changes: readonly Change[]): void {
  for (const change of changes.filter(({ kind }) => kind === "grant")) {
    const grant = (log.latest(change)?.after ?? undefined) as Grant | undefined;
    entries.setGrant({ policy: change.policy, key: change.key!, id: change.grantId! }, grant);
  }
}
