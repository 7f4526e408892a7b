// The policies of the configuration file, indexed for the changes that replace parts of them.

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
import type { Steps } from "../base/timers.ts";
import type { Change } from "./change-log.ts";
import { defineOverride, definePolicy, type PolicyDefinition } from "./definitions.ts";

export interface FilePolicy {
  readonly definition: PolicyDefinition;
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

export function* indexPolicy(name: string, options: PolicyOptions): Steps<FilePolicy> {
  const definition = definePolicy(options);
  const overrides = new LargeMap<OverrideOptions>();
  const digest = createHash("sha256").update(JSON.stringify(definition));
  const { limits, plans = {} } = definition;
  let table: CompiledPolicy["overrides"] | undefined;
  for (const written of options.overrides ?? []) {
    // Pin the override to the file's limits, so that it replaces the same limit even after the policy is changed.
    if (written.limits) table ??= compileWithoutNode(name, { limits, plans }).overrides;
    const override = table?.pin(written) ?? written;
    overrides.set(canonicalKey(override.key), override);
    digest.update(JSON.stringify([override.key, defineOverride(override)]));
    yield;
  }
  return { definition, ids: readPolicyIds(definition), overrides, digest: digest.digest("base64") };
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
  return definition === null ? undefined : hash("sha256", JSON.stringify(definition)).slice(0, 8);
}

/** Returns the hash of a node's own policies. */
export function hashOf(all: readonly { name: string; file: FilePolicy | undefined }[]): string {
  const own = all.flatMap(({ name, file }) => (file && !file.published ? name + file.digest : []));
  return digestOf(own.join())!;
}

/** The hash of a node without policies of its own. */
export const NO_POLICIES = hashOf([]);

/** The parts of a policy that are not written in the file itself. */
export interface PolicySource {
  /** Whether the whole policy is from `envoy.files` or `envoy.xds`. */
  readonly isImported?: true;
  readonly overridesFile?: string;
}
