// Compares a file with the one in force. A file that is cut off is often still valid YAML: it only lacks settings.

import { hasOwnAccess } from "../../config/token-variables.ts";
import { SETTLE_MS } from "../../config/watch-files.ts";
import type { Configuration } from "../../configuration.ts";

const MAX_PATHS = 10;

/** Returns the reasons not to apply `next`. A reload never opens a service; other removals wait for the writer. */
export function findRefusals(
  applied: Configuration,
  next: Configuration,
  mayBeCut = false,
): string[] {
  const guards = findMissing("", guardsOf(applied), guardsOf(next));
  if (guards.length > 0)
    return guards.map(
      (name) => `${name} is missing; complete the file, or restart to run without ${name}`,
    );
  const removed = mayBeCut ? findMissing("", rulesOf(applied), rulesOf(next)) : [];
  if (removed.length === 0) return [];
  return [
    `it removes ${removed.slice(0, MAX_PATHS).join(", ")}, and may be half written; ` +
      `it applies when it has not changed for ${SETTLE_MS / 1_000}s, or on SIGHUP`,
  ];
}

function guardsOf({ access, tls }: Configuration) {
  return { access: hasOwnAccess(access) || undefined, tls: tls && true };
}

function rulesOf({ policies, access, gates, envoy }: Configuration) {
  return { policies, access, gates: Object.fromEntries(gates ?? []), envoy };
}

/** Returns the paths that `after` lacks. In a list, only the end can be cut off. */
function findMissing(path: string, before: unknown, after: unknown): string[] {
  if (before !== undefined && after === undefined) return [path];
  // The fields of a limit differ by its algorithm.
  if (typeof before !== "object" || before === null || "windowUs" in before) return [];
  if (Array.isArray(before)) {
    const { length } = after as unknown[];
    if (length < before.length) return [`an entry of ${path}`];
    if (length > before.length) return [];
    return findMissing(`${path}[${length - 1}]`, before.at(-1), (after as unknown[]).at(-1));
  }
  return Object.entries(before).flatMap(([name, value]) => {
    const other = (after as Record<string, unknown>)[name];
    return findMissing(path === "" ? name : `${path}.${name}`, value, other);
  });
}
