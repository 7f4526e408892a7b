// The policies of the configuration file, indexed for the changes that replace parts of them. A policy from an
// application's code has the same form, both in that application and in a service that shows it.

import { createHash, hash } from "node:crypto";
import type { OverrideOptions, PolicyOptions } from "tidegate";
import {
  type CompiledPolicy,
  canonicalKey,
  compileWithoutNode,
  type PolicyIds,
  readPolicyIds,
} from "tidegate/internal/options";
import { LargeMap } from "tidegate/internal/platform";
import type { Steps } from "../base/slices.ts";
import type { Change } from "./change.ts";
import { defineOverride, definePolicy, type PolicyDefinition } from "./definitions.ts";

/** A policy as it is written, without run-time changes. One from a file has neither `code` nor `published`. */
export interface FilePolicy {
  readonly definition: PolicyDefinition;
  /** The ids of its limits. Overrides refer to limits by them. */
  readonly ids: PolicyIds;
  /** By canonical key. */
  readonly overrides: LargeMap<OverrideOptions>;
  /** Equal for policies with the same meaning. */
  readonly digest: string;
  /** Only in an application: `overrides` together with those of setOverride(). */
  readonly code?: CompiledPolicy["overrides"];
  /** Only in a service, if the policy is from the code of an application. */
  readonly published?: { readonly options: PolicyOptions; readonly region: string };
}

/** A policy defined in the code of running applications, or of the most recent one if none is running. */
export interface PublishedPolicy {
  /** The options of the newest process. Its application and its region come first in the lists below. */
  readonly options: PolicyOptions;
  readonly applications: readonly string[];
  readonly regions: readonly string[];
  readonly isRunning: boolean;
  /** Whether another process has other options. */
  readonly differs: boolean;
  readonly hasHashTag: boolean;
  readonly setsOverrides: boolean;
}

/** The parts of a policy that are not written in the file itself. */
export interface PolicySource {
  /** Whether the whole policy is from `envoy.files` or `envoy.xds`. */
  readonly isImported?: true;
  readonly overridesFile?: string;
}

export function* indexPolicy(name: string, options: PolicyOptions): Steps<FilePolicy> {
  const definition = definePolicy(options);
  const overrides = new LargeMap<OverrideOptions>();
  const digest = createHash("sha256").update(JSON.stringify(definition));
  const pin = createPinner(name, definition);

  for (const written of options.overrides ?? []) {
    const override = pin(written);
    overrides.set(canonicalKey(override.key), override);
    digest.update(JSON.stringify([override.key, defineOverride(override)]));
    yield;
  }
  return { definition, ids: readPolicyIds(definition), overrides, digest: digest.digest("base64") };
}

export function* indexPublished(
  name: string,
  { options, regions }: PublishedPolicy,
): Steps<FilePolicy> {
  const file = yield* indexPolicy(name, options);
  return { ...file, published: { options, region: regions[0] ?? "" } };
}

/**
 * Returns a function that ties an override to the file's limits, so that it replaces the same limit even after the
 * policy is changed. The policy is compiled only once an override has limits.
 */
function createPinner(name: string, { limits, plans = {} }: PolicyDefinition) {
  let table: CompiledPolicy["overrides"] | undefined;
  return (override: OverrideOptions): OverrideOptions => {
    if (override.limits) table ??= compileWithoutNode(name, { limits, plans }).overrides;
    return table?.pin(override) ?? override;
  };
}

/** Whether a policy is from this node's file or code, and not published by another process. */
export function isConfigured(file: FilePolicy | undefined): boolean {
  return file !== undefined && file.published === undefined;
}

/** Whether a policy is from the code of an application: of this process, or of one that has published it. */
export function isFromApplication(file: FilePolicy | undefined): boolean {
  return file?.code !== undefined || file?.published !== undefined;
}

/** Returns the definition of a policy, or of its override for `key`; null if there is none. */
export function definitionIn(
  file: FilePolicy | undefined,
  key: string | undefined,
): Change["after"] {
  if (key === undefined) return file?.definition ?? null;
  const override = file?.overrides.get(canonicalKey(key));
  return override === undefined ? null : defineOverride(override);
}

/** Returns a short hash of a definition; undefined for none. */
export function digestOf(definition: unknown): string | undefined {
  return definition === null ? undefined : shortHash(definition);
}

function shortHash(value: unknown): string {
  return hash("sha256", JSON.stringify(value)).slice(0, 8);
}

/** Returns the hash of the policies that a node has configured. */
export function hashConfigured(
  policies: readonly { name: string; file: FilePolicy | undefined }[],
): string {
  const configured = policies.filter(({ file }) => isConfigured(file));
  return shortHash(configured.map(({ name, file }) => `${name}${file?.digest}`).join());
}

/** The hash of a node without policies of its own. */
export const NO_POLICIES = hashConfigured([]);
