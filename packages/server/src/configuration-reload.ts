// Applies a changed configuration file to a running node. A file that is cut off is often still valid YAML: it only
// lacks settings.

import { isDeepStrictEqual } from "node:util";
import type { OverrideOptions } from "tidegate";
import { show } from "tidegate/internal/options";
import { messageOf } from "tidegate/internal/platform";
import { inSlices, nextTick, type Steps } from "tidegate-control/base";
import { type FileProblem, formatProblem, notesOf } from "tidegate-schema";
import { hasOwnAccess } from "./access/access-settings.ts";
import { valueAt } from "./config/settings.ts";
import { SETTLE_MS } from "./config/watch-files.ts";
import { type Configuration, configurationSchema, SETTINGS } from "./configuration.ts";
import type { Amendment } from "./frontends/frontend.ts";
import { createPolicyRules, NAMED_FRONTENDS } from "./frontends/frontends.ts";
import type { ServiceNode } from "./node/service-node.ts";
import type { Infrastructure } from "./telemetry/infrastructure.ts";

/** The configuration file after a change: valid, or with its problems. */
export type Reloaded = {
  readonly file?: string | undefined;
  readonly warnings?: readonly string[];
  /** Whether the file has just changed, so that its writer may not have finished. */
  readonly mayBeCut?: boolean;
} & ({ readonly configuration: Configuration } | { readonly problems: readonly FileProblem[] });

const MAX_PROBLEMS = 20;
const MAX_NAMES = 100;
const MAX_PATHS = 10;

const RELOADED = Object.entries(configurationSchema.entries).flatMap(([key, schema]) =>
  notesOf(schema).reloads ? key : [],
);

/** Both return the configuration that is in force now. Call them one at a time. */
export type Reloads = ReturnType<typeof createReloads>;

/** @param open the frontends that have opened at the start. The others need a restart. */
export function createReloads(
  running: Configuration,
  open: ReadonlyMap<string, unknown>,
  node: Pick<ServiceNode, "control" | "recorder" | "servesExamples">,
  infrastructure: Infrastructure,
) {
  const { problems } = node.control;
  const apply = createApply(running, node, infrastructure);
  let applied = running;
  let amendment: Amendment<Configuration> = () => ({});
  const closed = NAMED_FRONTENDS.flatMap(([name, frontend]) =>
    open.has(name) ? [] : Object.keys(frontend.schema),
  );
  const fixed = [
    ...SETTINGS.map(({ name }) => name),
    ...closed.filter((key) => RELOADED.includes(key)),
  ];
  /** The configuration of the last reload, if it was applied. */
  let accepted: Configuration | undefined;
  const reject = (messages: readonly string[]) => {
    problems.set(
      "file",
      messages.map((message) => `the file is not applied: ${message}`),
    );
    accepted = undefined;
    return undefined;
  };
  /** Applies the policies of a file. A file that is wrong or cut off changes nothing, and returns undefined. */
  async function reload(loaded: Reloaded) {
    if ("problems" in loaded)
      return reject(loaded.problems.slice(0, MAX_PROBLEMS).map(formatProblem));
    const { configuration: next, warnings, mayBeCut } = loaded;
    if (next === accepted) return undefined;
    const rejections = await inSlices(
      findRejections(applied, next, mayBeCut),
      infrastructure.timers,
    );
    if (rejections.length > 0) return reject(rejections);
    const amended = await apply({ ...next, ...amendment(next) }, warnings).catch((error) =>
      reject([messageOf(error)]),
    );
    if (amended === undefined) return undefined;
    applied = next;
    accepted = next;
    if (loaded.file !== undefined) node.servesExamples = false;
    const changed = fixed.filter(
      (name) => !isDeepStrictEqual(valueAt(running, name), valueAt(next, name)),
    );
    const restarts = changed
      // The default directory follows from the store.
      .filter((name) => name !== "data.directory" || !changed.includes("store"))
      .map((name) => `${name} was changed in the file; restart to apply it`);
    problems.set("file", []);
    problems.set("restart", restarts);
    return amended;
  }
  /** See `Amend`. */
  async function amend(next: Amendment<Configuration>) {
    const amended = await apply({ ...applied, ...next(applied) });
    amendment = next;
    return amended;
  }
  return { reload, amend };
}

/** Returns a function that puts the policies of a configuration in force, or rejects and changes nothing. */
function createApply(
  running: Configuration,
  { control: { policies }, recorder }: Pick<ServiceNode, "control" | "recorder">,
  { logger, timers }: Infrastructure,
) {
  let inForce = running;
  return async (next: Configuration, warnings: readonly string[] = []) => {
    const { fileHash } = policies;
    // Each of these steps takes some milliseconds with thousands of rules.
    await nextTick(timers);
    const isSame = isDeepStrictEqual({ ...inForce, policies: {} }, { ...next, policies: {} });
    await nextTick(timers);
    const rules = createPolicyRules(next, running);
    await nextTick(timers);
    const names = await policies.setFile(next, rules);
    const changed = { policies: names.slice(0, MAX_NAMES), count: names.length };
    if (names.length > 0)
      logger.info({ ...changed, fileHash: policies.fileHash }, "reloaded the policies");
    if (policies.fileHash !== fileHash || !isSame) {
      for (const warning of warnings) logger.warn({ warning }, "check the configuration");
      recorder?.reloaded();
    }
    inForce = next;
    return next;
  };
}

/** Returns the reasons not to apply `next`. A reload never opens a service; other removals wait for the writer. */
export function* findRejections(
  applied: Configuration,
  next: Configuration,
  mayBeCut = false,
): Steps<string[]> {
  const guards: string[] = [];
  yield* findMissing("", guardsOf(applied), guardsOf(next), guards);
  if (guards.length > 0)
    return guards.map(
      (name) => `${name} is missing; complete the file, or restart to run without ${name}`,
    );
  const removed: string[] = [];
  for (const key of mayBeCut ? RELOADED : [])
    yield* findMissing(key, valueAt(applied, key), valueAt(next, key), removed);
  if (removed.length === 0) return [];
  const more = removed.length > MAX_PATHS ? " and more" : "";
  return [
    `it removes ${removed.slice(0, MAX_PATHS).join(", ")}${more}, and may be half written; ` +
      `it will be applied once it has not changed for ${SETTLE_MS / 1_000}s, or on SIGHUP`,
  ];
}

function guardsOf(configuration: Configuration) {
  return { access: hasOwnAccess(configuration) || undefined, tls: configuration.tls.cert };
}

/** Adds the paths that `after` lacks to `found`. In a list, only the end can be cut off. */
function* findMissing(path: string, before: unknown, after: unknown, found: string[]): Steps {
  if (before !== undefined && after === undefined) return void found.push(path);
  // The fields of a limit differ by its algorithm.
  if (typeof before !== "object" || before === null || "algorithm" in before) return;
  if (!Array.isArray(before)) {
    for (const name of Object.keys(before)) {
      const inner = path === "" ? name : `${path}.${name}`;
      yield* findMissing(inner, valueAt(before, [name]), valueAt(after, [name]), found);
      yield;
    }
    return;
  }
  const list = after as OverrideOptions[];
  if (before[0]?.key && path.endsWith(".overrides")) yield* findLost(path, before, list, found);
  else if (list.length < before.length) found.push(`an entry of ${path}`);
  else if (list.length === before.length)
    yield* findMissing(`${path}[${list.length - 1}]`, before.at(-1), list.at(-1), found);
}

/** Compares overrides by key: half of a new CSV file may have more rows than the old file, and in another order. */
function* findLost(
  path: string,
  before: readonly OverrideOptions[],
  after: readonly OverrideOptions[],
  found: string[],
): Steps {
  const byKey = new Map<string, OverrideOptions>();
  for (const override of after) {
    byKey.set(override.key, override);
    yield;
  }
  for (const old of before) {
    const now = byKey.get(old.key);
    // The last row may end inside the name of its plan, as in "pro" for "pro-plus".
    const isShorter =
      now === after.at(-1) && now?.plan !== old.plan && old.plan?.startsWith(now?.plan ?? " ");
    if (now === undefined || isShorter) found.push(`${path}[${show(old.key)}]`);
    // An override that has gained a field was edited, and not cut.
    else if (Object.keys(now).every((field) => field in old) && !isDeepStrictEqual(old, now))
      yield* findMissing(`${path}[${show(old.key)}]`, old, now, found);
    if (found.length >= MAX_PATHS) return;
    yield;
  }
}
