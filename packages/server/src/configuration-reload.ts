// Changes the configuration of a running node. The configuration in force has two layers: the last good file, and an
// amendment on top of it, by which a frontend adds settings from elsewhere, such as Envoy's limits from xDS.

import { isDeepStrictEqual } from "node:util";
import { messageOf } from "tidegate/internal/platform";
import { type FilePolicy, weighPolicies } from "tidegate-control";
import { inSlices, nextTick } from "tidegate-control/base";
import { type FileProblem, formatProblem } from "tidegate-schema";
import { listFirstNames } from "./base/words.ts";
import { valueAt } from "./config/settings.ts";
import { type Configuration, SETTINGS } from "./configuration.ts";
import { findRejections, RELOADABLE_KEYS } from "./configuration-rejections.ts";
import type { Amendment } from "./frontends/frontend.ts";
import { createPolicyRules, NAMED_FRONTENDS } from "./frontends/frontends.ts";
import { requireRoomToReload } from "./node/changes/log-capacity.ts";
import type { Reload } from "./node/changes/reload-log.ts";
import type { ServiceNode } from "./node/service-node.ts";

/** The configuration file after a change: valid, or with its problems. */
export type Reloaded = {
  readonly file?: string | undefined;
  /** The files that differ from the load before, such as the `overridesFile` of a policy. */
  readonly changedFiles?: readonly string[];
  readonly warnings?: readonly string[];
  /** Whether the file has just changed, so that its writer may not have finished. */
  readonly mayBeCut?: boolean;
} & ({ readonly configuration: Configuration } | { readonly problems: readonly FileProblem[] });

const MAX_PROBLEMS = 20;
const MAX_LOGGED_NAMES = 100;

/** Calls of reload() and amend() must not overlap. */
export class Reloader {
  readonly #node: ServiceNode;
  /** Each reload is compared with it, to find the changes that need a restart. */
  readonly #atStart: Configuration;
  /** The settings that a reload cannot change. */
  readonly #fixedSettings: readonly string[];

  /** The configuration from the last file that was accepted. */
  #lastGood: Configuration;
  #amendment: Amendment<Configuration> | undefined;
  /** `#lastGood` with the amendment. */
  #inForce: Configuration;
  /**
   * Reloading the same configuration twice is skipped. But if a wrong file came in between, the second reload must run,
   * to clear the problem that the wrong file has caused.
   */
  #wasLastReloadApplied = false;
  /** The files that have changed since `#lastGood`, also in loads that were rejected. */
  readonly #changedFiles = new Set<string>();

  /** @param openFrontends the names of those that have opened at the start. The others need a restart. */
  constructor(node: ServiceNode, configuration: Configuration, openFrontends: readonly string[]) {
    this.#node = node;
    this.#atStart = configuration;
    this.#fixedSettings = listFixedSettings(openFrontends);
    this.#lastGood = configuration;
    this.#inForce = configuration;
  }

  /**
   * Applies the policies of a file, and returns the configuration in force. Returns undefined if nothing changes: the
   * file is in force already, or it is wrong or cut off. That is then reported as a problem of the node.
   */
  async reload(loaded: Reloaded): Promise<Configuration | undefined> {
    if (
      this.#wasLastReloadApplied &&
      "configuration" in loaded &&
      loaded.configuration === this.#lastGood
    ) {
      return undefined;
    }

    for (const file of loaded.changedFiles ?? []) this.#changedFiles.add(file);
    if ("problems" in loaded) {
      this.#reject(loaded.problems.slice(0, MAX_PROBLEMS).map(formatProblem));
      return undefined;
    }

    const { configuration: next, warnings, mayBeCut } = loaded;
    const rejections = await inSlices(
      findRejections(this.#lastGood, next, mayBeCut),
      this.#node.timers,
    );
    if (rejections.length > 0) {
      this.#reject(rejections);
      return undefined;
    }

    const amended = { ...next, ...this.#amendment?.(next) };
    const { policies } = this.#node.control;
    const before = { configuration: this.#lastGood, policies: policies.listFile() };
    try {
      await this.#putInForce(amended, { warnings });
    } catch (error) {
      this.#reject([messageOf(error)]);
      return undefined;
    }

    this.#lastGood = next;
    this.#wasLastReloadApplied = true;

    // A service that has started without a file serves example policies, until a file appears.
    const hasFile = loaded.file !== undefined;
    if (hasFile) this.#node.servesExamples = false;

    const { problems } = this.#node.control;
    problems.set("file", []);
    problems.set("restart", this.#describeNeededRestarts(next));

    const changedPolicies = findChangedPolicies(before.policies, policies.listFile());
    void this.#node.control.termUpdates.addChangedPlans(changedPolicies);
    this.#node.reloadLog.record({
      node: this.#node.name,
      file: listFirstNames([...this.#changedFiles]) || loaded.file,
      policies: changedPolicies,
      settings: this.#findChangedSettings(before.configuration, next),
    });
    this.#changedFiles.clear();
    return amended;
  }

  /** Replaces the amendment, and returns the configuration in force. If it rejects, nothing has changed. */
  async amend(amendment: Amendment<Configuration>): Promise<Configuration> {
    const amended = { ...this.#lastGood, ...amendment(this.#lastGood) };
    // The first amendment completes the start. If it were rejected, the service would lack these limits for good.
    await this.#putInForce(amended, { isStart: this.#amendment === undefined });
    this.#amendment = amendment;
    return amended;
  }

  /** Applies all policies, or rejects and applies none. */
  async #putInForce(
    next: Configuration,
    {
      warnings = [],
      isStart = false,
    }: { warnings?: readonly string[] | undefined; isStart?: boolean },
  ): Promise<void> {
    const { control, logger, timers, sharedClock } = this.#node;
    const { policies, changes } = control;
    const oldHash = policies.fileHash;

    const nextBytes = await inSlices(weighPolicies(next.policies), timers);
    const nowMs = sharedClock.nowMs();
    await inSlices(
      requireRoomToReload(changes.log, policies.heap, { nextBytes, isStart, nowMs }),
      timers,
    );

    // With thousands of rules, each of these steps takes some milliseconds. Requests run in between.
    await nextTick(timers);
    const hasSameSettings = isDeepStrictEqual(
      { ...this.#inForce, policies: {} },
      { ...next, policies: {} },
    );
    await nextTick(timers);
    const rules = createPolicyRules(next, this.#atStart);
    await nextTick(timers);
    const changed = await policies.setFile(next, rules);
    policies.heap.fileBytes = nextBytes;

    const { fileHash } = policies;
    if (changed.length > 0) {
      const names = changed.slice(0, MAX_LOGGED_NAMES);
      logger.info({ policies: names, count: changed.length, fileHash }, "reloaded the policies");
    }
    if (fileHash !== oldHash || !hasSameSettings) {
      for (const warning of warnings) logger.warn({ warning }, "check the configuration");
      this.#node.recorder?.reloaded();
    }
    this.#inForce = next;
  }

  #reject(reasons: readonly string[]): void {
    const messages = reasons.map((reason) => `the file is not applied: ${reason}`);
    this.#node.control.problems.set("file", messages);
    this.#wasLastReloadApplied = false;
  }

  /** Returns the settings besides `policies` that this reload has changed. */
  #findChangedSettings(old: Configuration, next: Configuration): Reload["settings"] {
    const names = RELOADABLE_KEYS.filter(
      (name) => name !== "policies" && !this.#fixedSettings.includes(name),
    );
    const versions = names.map(
      (name) => [name, { before: valueAt(old, name), after: valueAt(next, name) }] as const,
    );
    return new Map(versions.filter(([, { before, after }]) => !isDeepStrictEqual(before, after)));
  }

  #describeNeededRestarts(next: Configuration): string[] {
    const changed = this.#fixedSettings.filter(
      (name) => !isDeepStrictEqual(valueAt(this.#atStart, name), valueAt(next, name)),
    );

    return changed.map((name) => `${name} was changed in the file; restart to apply it`);
  }
}

function findChangedPolicies(
  old: ReadonlyMap<string, FilePolicy>,
  next: ReadonlyMap<string, FilePolicy>,
): Reload["policies"] {
  const names = [...new Set([...old.keys(), ...next.keys()])].sort();
  const versions = names.map(
    (name) => [name, { before: old.get(name), after: next.get(name) }] as const,
  );
  return new Map(versions.filter(([, { before, after }]) => before?.digest !== after?.digest));
}

function listFixedSettings(openFrontends: readonly string[]): string[] {
  const closedFrontends = NAMED_FRONTENDS.filter(([name]) => !openFrontends.includes(name));
  const closedKeys = closedFrontends.flatMap(([, frontend]) => Object.keys(frontend.schema));
  return [
    ...SETTINGS.map(({ name }) => name),
    ...closedKeys.filter((key) => RELOADABLE_KEYS.includes(key)),
  ];
}
