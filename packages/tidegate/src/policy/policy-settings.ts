// Checks the settings of a policy, such as `timeout` and `blockFor`, fills in their defaults, and converts their
// durations to numbers. policy-options.ts explains each setting.

import type { CompiledLimit } from "../algorithms/dispatch.ts";
import { parseBoundedDuration, parseDurationWithUnit } from "../options/duration.ts";
import {
  optionError,
  validateFlag,
  validateNumber,
  validateOptions,
  validatePolicyName,
  validateWord,
} from "../options/options.ts";
import { type FieldName, within } from "../options/problem.ts";
import { memoize } from "../platform/memoize.ts";
import type { NamedLimits } from "./named-limits.ts";
import {
  DEFAULT_ON_STORE_FAILURE,
  FAILURE_ANSWERS,
  PARTITIONS,
  POLICY_OPTIONS,
  type PolicyOptions,
} from "./policy-options.ts";
import { readShare, resolveThresholds } from "./thresholds.ts";

const DEFAULT_NEAR_LIMIT = 0.8;
export const DEFAULT_ID_TTL_MS = 60_000;
/** The longest time that ids and reservations are remembered: a day. */
export const MAX_RECORD_MS = 86_400_000;

/** The default timeout of the service, whose proxies give up early. */
export const SERVICE_TIMEOUT_MS = 50;
/** The default with `maxOvershoot`. Few checks then wait for the store, so it may be on another continent. */
const CREDIT_TIMEOUT_MS = 500;
/** The longest timeout. Tidegate's own Redis connection ends a call after a second anyway. */
export const MAX_TIMEOUT_MS = 1_000;

/** The largest `minCredit`. */
const MAX_CREDIT_UNITS = 1e9;

/** Settings that apply to all keys of a policy, with or without an override. */
export type PolicySettings = Omit<PolicyOptions, "limits" | "plans" | "coordination" | "overrides">;

/** Throws INVALID_OPTION, naming `field`, if a store cannot keep these limits for one key. */
export type ValidateLimits = (field: FieldName, limits: readonly CompiledLimit[]) => void;

/** Everything that the limits of a policy, of its plans and of its overrides have in common on one node. */
export interface PolicyBase {
  readonly name: string;
  /** As written. readSettings() checks their values. */
  readonly settings: PolicySettings & Pick<PolicyOptions, "limits">;
  /** Whether its coordination is "gossip", under which sliding windows have counters. */
  readonly isGossip?: boolean;
  /** Whether it is a policy of the service. */
  readonly hasClients?: boolean | undefined;
  /** The default `timeout` of the application's store. Without it, the policy has that of the service. */
  readonly defaultTimeoutMs?: number | undefined;
  readonly validateLimits?: ValidateLimits | undefined;
  /** Returns the part of a limit that the node's region has. Only a policy with `regions` has it. */
  readonly partOf?: (limit: CompiledLimit) => CompiledLimit;
}

/** @throws TidegateError INVALID_OPTION if the name is invalid, or an option is unknown. */
export function readBase(name: string, options: PolicyOptions): PolicyBase {
  validatePolicyName(name);
  validateOptions(["policies", name], options, Object.keys(POLICY_OPTIONS));
  return { name, settings: options };
}

export type CheckedSettings = ReturnType<typeof readSettings>;

/**
 * Returns the settings for one list of limits. Only `thresholds` depends on the list.
 * @throws TidegateError INVALID_OPTION naming the first invalid setting.
 */
export function readSettings(base: PolicyBase, limits: NamedLimits) {
  return { ...readCommonSettings(base), thresholds: readThresholds(base, limits) };
}

/** Cached, because each customer may have a list of limits of their own. */
const readCommonSettings = memoize((base: PolicyBase) => {
  const { settings } = base;
  const { blockFor, nearLimit = DEFAULT_NEAR_LIMIT } = settings;
  const path = ["policies", base.name];
  return {
    blockUs: readBlockUs([...path, "blockFor"], blockFor),
    nearShare: readShare([...path, "nearLimit"], nearLimit),
    sharing: within(path, () => readSharing(base)),
    shadow: validateFlag([...path, "shadow"], settings.shadow),
    idTtlUs: recordUs([...path, "idTtl"], settings.idTtl, DEFAULT_ID_TTL_MS),
  };
});

/** Returns 0 if denials start no block. */
function readBlockUs(field: FieldName, blockFor: string | undefined): number {
  return blockFor === undefined ? 0 : 1_000 * parseDurationWithUnit(field, blockFor);
}

/** Returns the thresholds by limit; undefined if no limit has any. */
function readThresholds(base: PolicyBase, { limits, names }: NamedLimits): number[][] | undefined {
  const byLimit = limits.map((limit, index) => resolveThresholds(base, names[index]!, limit));
  return byLimit.some((shares) => shares.length > 0) ? byLimit : undefined;
}

/** Reads the settings that depend on how nodes share a count. */
function readSharing({ settings, defaultTimeoutMs = SERVICE_TIMEOUT_MS }: PolicyBase) {
  const {
    timeout = settings.maxOvershoot ? CREDIT_TIMEOUT_MS : defaultTimeoutMs,
    onStoreFailure = DEFAULT_ON_STORE_FAILURE,
    minCredit = 0,
    partition = "full",
  } = settings;
  return {
    timeoutMs: parseBoundedDuration("timeout", timeout, {
      range: "of at most 1s",
      maxMs: MAX_TIMEOUT_MS,
    }),
    setsTimeout: settings.timeout !== undefined,
    onStoreFailure: validateWord("onStoreFailure", onStoreFailure, FAILURE_ANSWERS),
    maxOvershoot: readOvershoot(settings.maxOvershoot),
    minCredit: validateNumber("minCredit", minCredit, {
      min: 0,
      max: MAX_CREDIT_UNITS,
      whole: true,
    }),
    partition: validateWord("partition", partition, PARTITIONS),
  };
}

/** Returns a timeout that suits a store at this distance: twice the round trip, rounded up to 10 ms. */
export function suggestTimeoutMs(roundTripMs: number): number {
  return Math.min(Math.ceil((2 * roundTripMs) / 10) * 10, MAX_TIMEOUT_MS);
}

/** Returns 0, which allows no credit, if the option is left out. */
function readOvershoot(value: unknown): number {
  if (value === undefined) return 0;
  if (typeof value === "number" && value > 0 && value <= 1) return value;

  const remedy =
    value === 0
      ? 'use coordination "central" for an exact limit; under "gossip", leave it out'
      : "write 0.25 for 25 %";
  throw optionError("maxOvershoot", "a number above 0, and at most 1", value, remedy);
}

/**
 * Reads how long an id or a reservation is remembered, in microseconds.
 * @throws TidegateError INVALID_OPTION naming `field`, if the value is not a duration with a unit, up to a day.
 */
export function recordUs(field: FieldName, value: unknown, defaultMs: number): number {
  if (value === undefined) return defaultMs * 1_000;

  const ms = parseDurationWithUnit(field, value, { range: "of at most 1d", maxMs: MAX_RECORD_MS });
  return ms * 1_000;
}
