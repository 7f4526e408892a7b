// The table of a key's settings. Each row has the value now, its source, its end, and the value afterwards. The values
// come from the limiter's own overrides, so they are those that decide a check.

import type { Limit } from "tidegate";
import {
  type ChangedOverride,
  canonicalKey,
  derivedName,
  describeLimit,
  markExact,
  readBillingDay,
  writtenLimits,
  writtenOnBillingDay,
} from "tidegate/internal/options";
import {
  type Change,
  defineOverride,
  groupOf,
  joinCells,
  type LivePolicy,
  type SettingValue,
  settingOf,
  splitOverride,
  summarizeOverride,
  type Trial,
  untilOf,
} from "tidegate-control";
import { toIso } from "tidegate-control/base";
import { sourceOf } from "../changes/change-summary.ts";
import type { ServiceNode } from "../service-node.ts";
import type { Setting, SettingState } from "./explanation-resources.ts";
import type { PolicyRequest } from "./key-limits.ts";
import { originOf, showOverride } from "./policy-list.ts";

/** A value that the file or a change has for the key, or for a pattern that matches it. */
interface Source {
  readonly key: string;
  readonly value: SettingValue;
  readonly change?: Change;
}

/** A change of `key` that is not saved. */
type KeyTrial = Trial & { readonly key: string };

/** What decides the settings at one time. */
interface Moment {
  readonly policy: LivePolicy;
  readonly request: PolicyRequest;
  /** The block or else the override that applies, and the override below any block. */
  readonly found: ChangedOverride | undefined;
  readonly override: ChangedOverride | undefined;
  readonly billingDay: PolicyRequest["billingDay"];
  /** Returns the origin of the first source that passes a test; undefined if none does. */
  readonly from: (test: (value: SettingValue, key: string) => unknown) => Origin | undefined;
}

type Origin = Pick<SettingState, "source" | "key" | "origin">;
type Row = readonly [setting: string, state: SettingState];

const LABELS: Readonly<Record<string, string>> = {
  block: "Block",
  plan: "Plan",
  billingDay: "Billing day",
  unlimited: "Unlimited",
  only: "Other limits",
};
const GROUPS = ["block", "limits", "plan", "billingDay"];
const OF_POLICY = { source: "policy" } as const;
const OF_REQUEST = { source: "request" } as const;
const NONE: SettingState = { ...OF_POLICY, summary: "none" };

/** @param request has the plan, the limits and the billing day of the key's last check, if it had any. */
export function listSettings(
  node: ServiceNode,
  request: PolicyRequest,
  trial?: KeyTrial,
): Setting[] {
  const { policies } = node.control;
  const policy = policies.byName.get(request.policy)!;
  const overrides = trial?.overrides ?? policy.overrides;
  const nowMs = node.sharedClock.nowMs();
  const sources = listSources(node, request, trial);

  const ends = sources.map(({ value }) => untilOf(value)).filter(Number.isFinite);
  const times = [nowMs, ...new Set(ends.sort((a, b) => a - b))];
  const tables = times.map((ms) => {
    const moment: Moment = {
      policy,
      request,
      found: overrides.find(request.key, 1_000 * ms)?.options,
      override: overrides.findBelowBlocks(request.key, 1_000 * ms)?.options,
      billingDay: overrides.findBillingDay(request.key, 1_000 * ms),
      from(test) {
        const first = sources.find(({ key, value }) => untilOf(value) > ms && test(value, key));
        const source = first?.change ? "change" : sourceOf(policies, policy.name);
        return first && { source, key: first.key, origin: originOf(first.change) };
      },
    };
    return new Map([readBlock(moment), readPlan(moment), readDay(moment), ...readLimits(moment)]);
  });

  // A change that another value covers still has its row, where it can be removed.
  const changed = sources.filter(({ change }) => change !== undefined);
  const settings = new Set([
    ...tables.flatMap((table) => [...table.keys()]),
    ...changed.map(({ value }) => settingOf(value)),
  ]);
  const limitCount = [...settings].filter((setting) => !(setting in LABELS)).length;

  return Array.from(settings, (setting) => {
    const [now = NONE, ...later] = tables.map((table) => table.get(setting) ?? NONE);
    const end = later.findIndex(({ summary }) => summary !== now.summary);
    return {
      setting,
      label: LABELS[setting] ?? labelLimit(policy.name, setting, limitCount),
      now,
      until: end < 0 ? undefined : toIso(times[end + 1]!),
      afterwards: later[end],
      changes: changed
        .filter(({ value }) => settingOf(value) === setting)
        .map((source) => showSource(node, request, source)),
    };
  });
}

/** For `explain`. Its `layers` are all values of the key and of its patterns, from the one that applies. */
export function describeSettings(node: ServiceNode, request: PolicyRequest) {
  const layers = joinCells(listSources(node, request)).map((part) =>
    showSource(node, request, part),
  );
  return { settings: listSettings(node, request), layers: layers.length > 0 ? layers : undefined };
}

function listSources(
  node: ServiceNode,
  { policy, key }: PolicyRequest,
  trial?: KeyTrial,
): Source[] {
  const { policies } = node.control;
  const overrides = trial?.overrides ?? policies.byName.get(policy)!.overrides;
  const nowMs = node.sharedClock.nowMs();

  // The key has no match of its own if the policy rejects all its changes.
  const matches = overrides.findAll(key, 1_000 * nowMs).map(({ options }) => options.key);
  const own = trial?.key ?? policies.hashOverrideKey(policy, markExact(key));
  const keys = matches.some((match) => isSameKey(match, own)) ? matches : [...matches, own];

  return keys.flatMap((match) => {
    const cells = trial && isSameKey(match, own) ? trial.cells : policies.cellsOf(policy, match);
    const written = overrides
      .writtenOf(match)
      .filter(({ options }) => untilOf(options) > nowMs)
      .flatMap(({ options }) => splitOverride(defineOverride(options)));
    return [
      ...cells
        .toSorted((a, b) => rankOf(a) - rankOf(b))
        .map(({ value, change }) => ({ key: match, value, change })),
      ...written.map((value) => ({ key: match, value })),
    ];
  });
}

function rankOf({ value }: { value: SettingValue }): number {
  return GROUPS.indexOf(groupOf(value));
}

function showSource(
  { control }: ServiceNode,
  { policy }: PolicyRequest,
  { key, value, change }: Source,
) {
  const entry = showOverride(control.policies, policy, { key, ...value }, { change });
  // The words for a whole override would also name the limits that stay.
  return { ...entry, summary: summarizeOverride(value, policy, undefined) };
}

function readBlock({ found, from }: Moment): Row {
  if (found?.blocked) {
    const origin = from(({ blocked }, key) => blocked && isSameKey(key, found.key));
    return ["block", { ...OF_POLICY, ...origin, summary: "blocked", value: { blocked: true } }];
  }
  const lift = from(({ blocked }) => blocked === false);
  return ["block", lift ? { ...lift, summary: "unblocked" } : NONE];
}

function readPlan({ override, request, from }: Moment): Row {
  const plan = override?.plan ?? request.plan;
  if (plan === undefined) return ["plan", NONE];

  const origin = override?.plan ? from((value) => value.plan === plan) : undefined;
  return ["plan", { ...OF_REQUEST, ...origin, summary: plan, value: { plan } }];
}

function readDay({ billingDay: assigned, request, from }: Moment): Row {
  const day = assigned ?? request.billingDay;
  if (day === undefined) return ["billingDay", NONE];

  const billingDay = readBillingDay("billingDay", day);
  const origin = from((value) => value.billingDay === billingDay);
  return [
    "billingDay",
    { ...OF_REQUEST, ...origin, summary: `${billingDay}`, value: { billingDay } },
  ];
}

function readLimits({ policy, request, override = { key: "" }, billingDay, from }: Moment): Row[] {
  const plan = override.plan ?? request.plan;
  const choice = plan === undefined ? { limits: request.limits } : { plan };
  const usual = writtenLimits(policy.name, policy.definition, choice);
  const inForce = override.unlimited
    ? []
    : writtenLimits(policy.name, policy.definition, choice, override);
  const ownIds = writtenLimits(policy.name, policy.definition, {}, { ...override, only: true }).map(
    ({ name }) => name,
  );
  const ofUsual =
    plan === undefined ? (request.limits ? OF_REQUEST : OF_POLICY) : ({ source: "plan" } as const);

  const readLimit = (limit: Limit): Row => {
    const setting = `limit ${limit.name}`;
    if (!inForce.includes(limit)) {
      const origin = from(({ off, only, unlimited }) =>
        override.unlimited ? unlimited : off?.[0] === limit.name || only,
      );
      return [
        setting,
        { ...ofUsual, ...origin, summary: "off", value: { limits: [limit], off: [limit.name!] } },
      ];
    }
    const origin = ownIds.includes(limit.name)
      ? from((value) => settingOf(value) === setting)
      : undefined;
    const summary = describeLimit(writtenOnBillingDay(limit, billingDay ?? request.billingDay));
    return [setting, { ...ofUsual, ...origin, summary, value: { limits: [limit] } }];
  };
  // A limit keeps the place that it has in the policy or the plan.
  const limits = new Map([...usual, ...inForce].map((limit) => [limit.name, limit]));
  const rows = Array.from(limits.values(), readLimit);

  const ofOthers = from(({ only }) => only === Boolean(override.only));
  if (ofOthers) rows.push(["only", { ...ofOthers, summary: override.only ? "off" : "on" }]);
  const unlimited = override.unlimited && from((value) => value.unlimited);
  const state = unlimited
    ? { ...unlimited, summary: "yes", value: { unlimited: true } }
    : { ...OF_POLICY, summary: "no" };
  return [...rows, ["unlimited", state]];
}

/** A limit without a name has an id such as "/1m". It gets the name that decisions show. */
function labelLimit(policy: string, setting: string, limitCount: number): string {
  const id = setting.slice("limit ".length);
  return `Limit "${id.includes("/") ? derivedName(policy, id, limitCount) : id}"`;
}

function isSameKey(a: string, b: string): boolean {
  return canonicalKey(a) === canonicalKey(b);
}
