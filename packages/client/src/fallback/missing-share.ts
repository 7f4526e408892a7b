// Finds out whether the option `expectedClients` fits the policies of the service.

import type { Warning } from "tidegate";
import type { ClientSettings } from "../client-options.ts";
import type { PolicyCatalog } from "../protocol.ts";

export function findMissingShare(
  { policies }: PolicyCatalog,
  settings: ClientSettings,
): Warning | undefined {
  const { expectedClients = 1, onServiceFailure } = settings;
  const modes = Object.values(policies).map((policy) => onServiceFailure ?? policy.onStoreFailure);
  if (expectedClients === 1 || modes.includes("share")) return undefined;

  const message =
    `expectedClients: ${expectedClients} has no effect, because only the fallback "share" divides a limit. Set ` +
    'onStoreFailure or onServiceFailure to "share", or leave expectedClients out.';
  return { code: "TIDEGATE_NOTHING_TO_DIVIDE", message };
}
