// A policy as it is written, indexed for the run-time changes that replace parts of it. There are three origins:
//
//   the configuration file of a service                     neither `code` nor `published`
//   the code of this application                            has `code`
//   an application's code, as the service shows it          has `published`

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
import type { ChangeValue } from "./change.ts";
import { defineOverride, definePolicy, type PolicyDefinition } from "./definitions.ts";
import type { KeyHasher } from "./policy-rules.ts";

/** A policy as it is written, without run-time changes. */
export interface FilePolicy {
  readonly definition: PolicyDefinition;
  /** The ids of its limits. Overrides refer to limits by them. */
  readonly ids: PolicyIds;
  /** By canonical key. */
  readonly overrides: LargeMap<OverrideOptions>;
  /** Equal for policies with the same meaning. */
  readonly digest: string;
  /** As the application has compiled it. Its table has the overrides above, and those of setOverride(). */
  readonly code?: CompiledPolicy;
  /** What the application has published. */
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
  /** Whether the application's Redis keys have a hashTag. The dashboard then cannot find its counts. */
  readonly hasHashTag: boolean;
  /** Whether the code gives keys limits of their own at run time. The dashboard does not have those. */
  readonly setsOverrides: boolean;
}

/** The parts of a policy that are not written in the file itself. */
export interface PolicySource {
  /** Whether the whole policy is from `envoy.files` or `envoy.xds`. */
  readonly isImported?: true;
  readonly overridesFile?: string;
}

/** @param hasher hashes the keys of the overrides, if the policy is counted by a credential. */
export function* indexPolicy(
  name: string,
  options: PolicyOptions,
  hasher?: KeyHasher,
): Steps<FilePolicy> {
  const definition = definePolicy(options);
  const overrides = new LargeMap<OverrideOptions>();
  const digest = createHash("sha256").update(JSON.stringify(definition));
  const pin = createPinner(name, definition);

  for (const written of options.overrides ?? []) {
    const override = pin(hasher ? { ...written, key: hasher.ofOverride(written.key) } : written);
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
 * Returns a function that pins an override: ties it to the file's limits, so that it replaces the same limit even after
 * the policy is changed. That needs the compiled policy, which is built only once an override has limits.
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
export function definitionIn(file: FilePolicy | undefined, key: string | undefined): ChangeValue {
  if (key === undefined) return file?.definition ?? null;
  const override = file?.overrides.get(canonicalKey(key));
  return override === undefined ? null : defineOverride(override);
}

/** Returns the hash that a change keeps as its `fileDigest`; undefined if there is no definition. */
export function digestOf(definition: unknown): string | undefined {
  return definition === null ? undefined : shortHash(definition);
}

function shortHash(value: unknown): string {
  return hash("sha256", JSON.stringify(value)).slice(0, 8);
}

/** Returns one hash of all policies in a node's own file or code. It shows whether two nodes have the same ones. */
export function hashConfigured(
  policies: readonly { name: string; file: FilePolicy | undefined }[],
): string {
  const configured = policies.filter(({ file }) => isConfigured(file));
  return shortHash(configured.map(({ name, file }) => `${name}${file?.digest}`).join());
}

/** The hash of a node without policies of its own. */
export const NO_POLICIES = hashConfigured([]);
