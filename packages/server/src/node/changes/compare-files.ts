// Finds what another configuration file changes in one policy. `tidegate config diff` does that before a reload, and
// the service during it, so both report the same numbers.
//
// The changes made at run time stay in force under both files. So a key whose plan was assigned at run time keeps it
// if its row is deleted, but loses it if the plan itself is deleted.

import { isDeepStrictEqual } from "node:util";
import type { OverrideOptions } from "tidegate";
import {
  canonicalKey,
  describeLimit,
  formatNumber,
  isDayOnly,
  isPattern,
  isPlanOnly,
  KeyPatterns,
} from "tidegate/internal/options";
import {
  type Change,
  type ChangeLog,
  defineOverride,
  editsBetween,
  type FilePolicy,
  type PolicyDefinition,
  type PolicyEdits,
  policyAfterChange,
  summarizeEdits,
  summarizePolicy,
  untilOf,
} from "tidegate-control";
import type { Steps } from "tidegate-control/base";
import type { KeyCounts } from "../resources.ts";

/** The changes made at run time that bear on the plans of a policy's keys. */
export interface RunTimeState {
  /** The change of the policy itself; null if there is none. */
  readonly edit: Change["after"];
  /** The assigned plans, by canonical key. */
  readonly plans: ReadonlyMap<string, string>;
}

export interface PolicyDifference {
  /** The differences of the limits, plans and options, each in words. */
  readonly definition: readonly string[];
  readonly keys: KeyCounts;
}

/** A policy in the two files; undefined if that file lacks it. */
export interface Versions {
  readonly before: FilePolicy | undefined;
  readonly after: FilePolicy | undefined;
}

export function* readRunTimeState(
  log: ChangeLog,
  policy: string,
  nowMs: number,
): Steps<RunTimeState> {
  const plans = new Map<string, string>();
  for (const key of log.keysIn(policy)) {
    yield;
    const plan = log.cellsOf(policy, key, nowMs).find(({ value }) => value.plan)?.value.plan;
    if (plan !== undefined) plans.set(canonicalKey(key), plan);
  }
  return { edit: log.inForce({ kind: "policy", policy }, nowMs)?.after ?? null, plans };
}

/** Returns undefined if the files mean the same, as they do if only the order of their rows differs. */
export function* compareFiles(
  { before, after }: Versions,
  runTime: RunTimeState,
  nowMs: number,
): Steps<PolicyDifference | undefined> {
  const keys = { gainPlan: 0, losePlan: 0, changePlan: 0, keepRunTimePlan: 0, changeOverride: 0 };
  const readBefore = yield* createKeyReader(before, runTime, nowMs);
  const readAfter = yield* createKeyReader(after, runTime, nowMs);
  let patterns = 0;

  for (const key of listKeys({ before, after }, runTime)) {
    const kind = classifyKey(readBefore(key), readAfter(key));
    if (kind !== undefined) keys[kind] += 1;
    if (kind !== undefined && isPattern(key)) patterns += 1;
    yield;
  }

  const definition = compareDefinitions(before?.definition, after?.definition);
  if (patterns > 0) {
    definition.unshift(
      `patterns or IP ranges among these, each for many keys: ${formatNumber(patterns)}`,
    );
  }
  const isEqual = definition.length === 0 && Object.values(keys).every((count) => count === 0);
  return isEqual ? undefined : { definition, keys };
}

function compareDefinitions(
  before: PolicyDefinition | undefined,
  after: PolicyDefinition | undefined,
): string[] {
  if (after === undefined) return before === undefined ? [] : ["the policy is removed"];
  if (before === undefined) return [`a new policy: ${summarizePolicy(after)}`];
  return editsBetween(before, after).edits.map(describeEdit);
}

/** The description of a limit leaves out some options, such as its name. If only those differ, we name them. */
function describeEdit(edit: PolicyEdits["edits"][number]): string {
  const summary = summarizeEdits({ edits: [edit] });
  if ("option" in edit || "order" in edit || !edit.from || !edit.to) return summary;

  const limit = describeLimit(edit.to);
  if (describeLimit(edit.from) !== limit) return summary;

  const from: Record<string, unknown> = { ...edit.from };
  const to: Record<string, unknown> = { ...edit.to };
  const options = Object.keys({ ...from, ...to })
    .filter((name) => from[name] !== to[name])
    .map((name) => `${name} is ${to[name] ?? "unset"} instead of ${from[name] ?? "unset"}`);
  return `${edit.plan === undefined ? "" : `plan ${edit.plan}: `}${limit}: ${options.join(", ")}`;
}

/** Yields each key once that has an override in either file, or a plan from run time. */
function* listKeys({ before, after }: Versions, runTime: RunTimeState): Generator<string> {
  const isIn = (file: FilePolicy | undefined, key: string) =>
    file?.overrides.get(key) !== undefined;

  for (const { key } of before?.overrides.values() ?? []) yield canonicalKey(key);
  for (const override of after?.overrides.values() ?? []) {
    const key = canonicalKey(override.key);
    if (!isIn(before, key)) yield key;
  }
  for (const key of runTime.plans.keys()) {
    if (!isIn(before, key) && !isIn(after, key)) yield key;
  }
}

/** A key under one of the files. */
interface KeyState {
  /** The plan in force. */
  readonly plan: string | undefined;
  /** The override in the file that applies to it: its own, or that of a pattern. */
  readonly written: OverrideOptions | undefined;
}

function* createKeyReader(
  file: FilePolicy | undefined,
  runTime: RunTimeState,
  nowMs: number,
): Steps<(key: string) => KeyState> {
  const { plans = {} } = policyAfterChange(runTime.edit, file?.definition) ?? {};
  const isInForce = (override: OverrideOptions) => untilOf(override) > nowMs;

  const patterns = new KeyPatterns<OverrideOptions>();
  for (const override of file?.overrides.values() ?? []) {
    if (isPattern(override.key) && isInForce(override)) patterns.set(override.key, override);
    yield;
  }

  return (key) => {
    const own = file?.overrides.get(key);
    const written = own !== undefined && isInForce(own) ? own : patterns.find(key);
    const ofPlan = written !== undefined && isDayOnly(written) ? patterns.find(key) : written;
    const assigned = runTime.plans.get(key);
    const isAssignable = assigned !== undefined && Object.hasOwn(plans, assigned);
    return { plan: isAssignable ? assigned : ofPlan?.plan, written };
  };
}

/** Returns the count to which a key belongs, or undefined if nothing changes for it. */
function classifyKey(before: KeyState, after: KeyState): keyof KeyCounts | undefined {
  if (before.plan !== after.plan) {
    if (before.plan === undefined) return "gainPlan";
    return after.plan === undefined ? "losePlan" : "changePlan";
  }

  const written = [before.written, after.written];
  const [old, next] = written.map((override) => override && defineOverride(override));
  if (isDeepStrictEqual(old, next)) return undefined;

  const areOnlyPlans = written.every((override) => override === undefined || isPlanOnly(override));
  return areOnlyPlans && old?.plan !== next?.plan ? "keepRunTimePlan" : "changeOverride";
}

/** For each count, the rest of a sentence about one key and about several. Losses come first. */
const KEY_PHRASES: Record<keyof KeyCounts, readonly [singular: string, plural: string]> = {
  losePlan: ["loses its plan", "lose their plan"],
  changePlan: ["changes its plan", "change their plan"],
  gainPlan: ["gains a plan", "gain a plan"],
  changeOverride: [
    "has another override, block or end date",
    "have another override, block or end date",
  ],
  keepRunTimePlan: [
    "differs in the file, but keeps its plan from run time",
    "differ in the file, but keep their plan from run time",
  ],
};

/** Returns a phrase for each difference, such as "498 keys lose their plan". */
export function describeDifference({ definition, keys }: PolicyDifference): string[] {
  const aboutKeys = Object.entries(KEY_PHRASES).flatMap(([kind, [singular, plural]]) => {
    const count = keys[kind as keyof KeyCounts];
    if (count === 0) return [];
    return count === 1 ? `1 key ${singular}` : `${formatNumber(count)} keys ${plural}`;
  });
  return [...aboutKeys, ...definition];
}
