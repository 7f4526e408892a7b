// Applies a changed configuration file to a running node. A file that is cut off is often still valid YAML: it only
// lacks settings.

import { isDeepStrictEqual } from "node:util";
import { messageOf } from "tidegate/validation";
import { type FileProblem, formatProblem, notesOf } from "tidegate-schema";
import { hasOwnAccess } from "./access/access-settings.ts";
import { valueAt } from "./config/settings.ts";
import { SETTLE_MS } from "./config/watch-files.ts";
import { type Configuration, configurationSchema, SETTINGS } from "./configuration.ts";
import { NAMED_DOORS, policyRulesOf } from "./doors/doors.ts";
import type { Control } from "./node/control/control.ts";
import type { Logger } from "./telemetry/logger.ts";

/** The configuration file after a change: valid, or with its problems. */
export type Reloaded = {
  readonly warnings?: readonly string[];
  /** Whether the file has just changed, so that its writer may not have finished. */
  readonly mayBeCut?: boolean;
} & ({ readonly configuration: Configuration } | { readonly problems: readonly FileProblem[] });

const MAX_PROBLEMS = 20;
const MAX_PATHS = 10;

const RELOADED = Object.entries(configurationSchema.entries).flatMap(([key, schema]) =>
  notesOf(schema).reloads ? key : [],
);

/**
 * Returns a function that applies the policies of a file, and returns its configuration. A file that is wrong or cut
 * off changes nothing.
 * @param open the doors that have opened at the start. The others need a restart.
 */
export function createReload(
  running: Configuration,
  open: ReadonlyMap<string, unknown>,
  { policies, problems }: Control,
  logger: Logger,
): (loaded: Reloaded) => Promise<Configuration | undefined> {
  let applied = running;
  const closed = NAMED_DOORS.flatMap(([name, door]) =>
    open.has(name) ? [] : Object.keys(door.schema),
  );
  const fixed = [
    ...SETTINGS.map(({ name }) => name),
    ...closed.filter((key) => RELOADED.includes(key)),
  ];
  const refuse = (messages: readonly string[]) => {
    const shown = messages.slice(0, MAX_PROBLEMS).map((one) => `the file is not applied: ${one}`);
    problems.set("file", shown);
    return undefined;
  };
  return async (loaded) => {
    if ("problems" in loaded) return refuse(loaded.problems.map(formatProblem));
    const { configuration: next, warnings = [], mayBeCut } = loaded;
    const refusals = findRefusals(applied, next, mayBeCut);
    if (refusals.length > 0) return refuse(refusals);
    const { fileHash } = policies;
    try {
      const names = await policies.setFile(next, policyRulesOf(next, running));
      if (names.length > 0)
        logger.info({ policies: names, fileHash: policies.fileHash }, "reloaded the policies");
    } catch (error) {
      return refuse([messageOf(error)]);
    }
    if (
      policies.fileHash !== fileHash ||
      !isDeepStrictEqual({ ...applied, policies: {} }, { ...next, policies: {} })
    )
      for (const warning of warnings) logger.warn({ warning }, "check the configuration");
    applied = next;
    const restarts = fixed
      .filter((name) => !isDeepStrictEqual(valueAt(running, name), valueAt(next, name)))
      .map((name) => `${name} was changed in the file; restart to apply it`);
    problems.set("file", []);
    problems.set("restart", restarts);
    return next;
  };
}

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
  const removed = (mayBeCut ? RELOADED : []).flatMap((key) =>
    findMissing(key, valueAt(applied, key), valueAt(next, key)),
  );
  if (removed.length === 0) return [];
  return [
    `it removes ${removed.slice(0, MAX_PATHS).join(", ")}, and may be half written; ` +
      `it applies when it has not changed for ${SETTLE_MS / 1_000}s, or on SIGHUP`,
  ];
}

function guardsOf(configuration: Configuration) {
  return { access: hasOwnAccess(configuration) || undefined, tls: configuration.tls.cert };
}

/** Returns the paths that `after` lacks. In a list, only the end can be cut off. */
function findMissing(path: string, before: unknown, after: unknown): string[] {
  if (before !== undefined && after === undefined) return [path];
  // The fields of a limit differ by its algorithm.
  if (typeof before !== "object" || before === null || "algorithm" in before) return [];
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
