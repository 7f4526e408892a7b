// Finds the options of a client that do not fit the policies of its service.

import type { Warning } from "tidegate";
import { hasFallback } from "tidegate/internal/options";
import type { ClientSettings } from "../client-options.ts";
import type { PolicyCatalog } from "../protocol.ts";

export function findCatalogWarnings(catalog: PolicyCatalog, settings: ClientSettings): Warning[] {
  const warnings = [findMissingFallback(catalog, settings), findMissingShare(catalog, settings)];
  return warnings.filter((warning) => warning !== undefined);
}

function findMissingFallback(
  { policies }: PolicyCatalog,
  settings: ClientSettings,
): Warning | undefined {
  const { localFallback, onServiceFailure } = settings;
  const names = Object.entries(policies)
    .filter(([, policy]) => hasFallback(policy.onStoreFailure))
    .map(([name]) => name);
  if (names.length === 0 || localFallback !== undefined || onServiceFailure !== undefined)
    return undefined;

  const message =
    `These policies have onStoreFailure: local or share, but the client has no fallback: ${names.join(", ")}. ` +
    "While the service is unavailable, it allows their requests without counting them. Import localFallback " +
    'from "tidegate-client", and pass it to createClient().';
  return { code: "TIDEGATE_NO_LOCAL_FALLBACK", message };
}

function findMissingShare(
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
