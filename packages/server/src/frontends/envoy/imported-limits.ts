// Merges imported limits into the settings. They come from files of envoyproxy/ratelimit (`envoy.files`) or from a
// control plane (`envoy.xds`). If Tidegate's own configuration has the same name, its policy or domain wins.
// For a domain of `envoy.files`, that is also reported as a mistake.

import { isDeepStrictEqual } from "node:util";
import { summarizeLimits } from "tidegate-control";
import type { Loading } from "../../config/loading.ts";
import { checkPemFiles } from "../../config/pem-files.ts";
import type { LimiterSettings } from "../../node/policy-settings.ts";
import type { Domain, EnvoySettings } from "./envoy-settings.ts";
import { overridePoliciesOf } from "./policy-uses.ts";
import type { ImportedLimits } from "./ratelimit/ratelimit-import.ts";

type Settings = EnvoySettings & LimiterSettings;

/**
 * The step of loading that resolves the file names in the section `envoy`. Returns the settings that change: the PEM
 * files of `envoy.xds` get full paths, and `envoy.files` is replaced by the limits in those files.
 */
export async function resolveEnvoyFiles(settings: Settings, loading: Loading) {
  if (settings.envoy === undefined) return {};

  const { files, xds, ...others } = settings.envoy;
  const envoy = xds ? { ...others, xds: checkPemFiles("envoy.xds", xds, loading) } : others;
  if (files === undefined) return { envoy };

  const imported = await importFiles(files, loading);
  reportRepeatedDomains(Object.keys(envoy.domains), imported, loading);
  warnOfReplacedLimits(settings, imported, loading);

  return withImported({ ...settings, envoy }, imported);
}

/** Returns the settings that change if the imported limits are added. */
export function withImported(
  settings: Settings,
  imported: ImportedLimits,
): Pick<Settings, "policies" | "sources" | "envoy"> {
  const { envoy = { domains: {} }, policies, sources } = settings;

  const added = [...imported.policies].filter(([name]) => !Object.hasOwn(policies, name));
  const addedPolicies = added.map(([name, options]) => [
    name,
    { ...envoy.fileDefaults, ...options },
  ]);
  const addedSources = added.map(([name]) => [name, { isImported: true }]);
  const addedDomains = [...imported.domains].map(([name, domain]) => [
    name,
    dropOverridesUnderGossip(domain, settings),
  ]);

  return {
    policies: { ...policies, ...Object.fromEntries(addedPolicies) },
    sources: { ...sources, ...Object.fromEntries(addedSources) },
    envoy: { ...envoy, domains: { ...Object.fromEntries(addedDomains), ...envoy.domains } },
  };
}

async function importFiles(files: readonly string[], loading: Loading): Promise<ImportedLimits> {
  const { readRatelimitFiles } = await import("./ratelimit/ratelimit-files.ts");
  // Only the command `tidegate ratelimit` translates its settings from those of envoyproxy/ratelimit. It alone uses the
  // rules' extras, which are their settings for metrics and metadata.
  const keepsExtras = loading.sources.translated !== undefined;
  const imported = readRatelimitFiles(files, (name) => loading.watch(name), keepsExtras);

  const position = loading.sources.file?.findPosition(["envoy", "files"]);
  for (const problem of imported.problems) loading.problems.push({ position, ...problem });
  for (const warning of imported.warnings) loading.warnings.push(warning);
  return imported;
}

function reportRepeatedDomains(
  configuredNames: readonly string[],
  imported: ImportedLimits,
  loading: Loading,
): void {
  for (const name of configuredNames) {
    if (!imported.domains.has(name)) continue;
    loading.report(["envoy", "domains", name], {
      wrong: "is also in envoy.files: keep one of them",
    });
  }
}

/** Warns of each imported limit that a configured policy replaces by a different one. */
function warnOfReplacedLimits(
  { policies }: Settings,
  imported: ImportedLimits,
  loading: Loading,
): void {
  // The policies for limit overrides have only a placeholder for a limit.
  const placeholders = [...imported.domains.values()].flatMap(overridePoliciesOf);

  for (const [name, { limits }] of imported.policies) {
    if (!Object.hasOwn(policies, name) || placeholders.includes(name)) continue;
    if (isDeepStrictEqual(policies[name]?.limits, limits)) continue;

    const summary = summarizeLimits(limits);
    loading.unused.push(
      `the limit of ${name} in envoy.files (${summary}) has no effect: policies.${name} replaces it`,
    );
  }
}

/**
 * Envoy may send a limit with a descriptor, but a policy under gossip cannot count such a limit override. So the domain
 * loses its settings for them. Its rules then decide those descriptors, and the ignored override causes a warning.
 */
function dropOverridesUnderGossip(domain: Domain, { policies, coordination }: Settings): Domain {
  const { overridePolicy, shadowOverridePolicy, shareCounts, ...withoutOverrides } = domain;
  const configured = overridePolicy === undefined ? undefined : policies[overridePolicy];
  const usesGossip = (configured?.coordination ?? coordination) === "gossip";
  return usesGossip ? withoutOverrides : domain;
}
