// Merges imported limits into the settings. They come from files of envoyproxy/ratelimit (`envoy.files`) or from a
// control plane (`envoy.xds`). A policy or domain of Tidegate's own configuration replaces one of the same name.

import { isDeepStrictEqual } from "node:util";
import { summarizeLimits } from "tidegate-control";
import type { Loading } from "../../config/loading.ts";
import { checkPemFiles } from "../../config/pem-files.ts";
import type { LimiterSettings } from "../../node/policy-settings.ts";
import type { Domain, EnvoySettings } from "./envoy-settings.ts";
import { overridePoliciesOf } from "./policy-uses.ts";
import type { ImportedLimits } from "./ratelimit/ratelimit-import.ts";

type Settings = EnvoySettings & LimiterSettings;

/** Replaces `envoy.files` by their limits, and the names of the PEM files in `envoy.xds` by full paths. */
export async function completeEnvoy(settings: Settings, loading: Loading) {
  if (settings.envoy === undefined) return {};

  const { files, xds, ...others } = settings.envoy;
  const envoy = xds ? { ...others, xds: checkPemFiles("envoy.xds", xds, loading) } : others;
  if (files === undefined) return { envoy };

  const imported = await importFiles(files, loading);
  for (const name of Object.keys(envoy.domains)) {
    if (!imported.domains.has(name)) continue;
    loading.report(["envoy", "domains", name], {
      wrong: "is also in envoy.files: keep one of them",
    });
  }
  warnOfReplacedLimits(settings, imported, loading);

  return withImported({ ...settings, envoy }, imported);
}

/** Returns the settings that change if the imported limits are added. */
export function withImported(settings: Settings, imported: ImportedLimits) {
  const { envoy = { domains: {} }, policies, sources } = settings;

  const added = [...imported.policies].filter(([name]) => !Object.hasOwn(policies, name));
  const addedPolicies = added.map(([name, options]) => [
    name,
    { ...envoy.fileDefaults, ...options },
  ]);
  const addedSources = added.map(([name]) => [name, { isImported: true }]);
  const addedDomains = [...imported.domains].map(([name, domain]) => [
    name,
    adaptToGossip(domain, settings),
  ]);

  return {
    policies: { ...policies, ...Object.fromEntries(addedPolicies) },
    sources: { ...sources, ...Object.fromEntries(addedSources) },
    envoy: { ...envoy, domains: { ...Object.fromEntries(addedDomains), ...envoy.domains } },
  };
}

async function importFiles(files: readonly string[], loading: Loading): Promise<ImportedLimits> {
  const { readRatelimitFiles } = await import("./ratelimit/ratelimit-files.ts");
  // Only `tidegate ratelimit` has translated settings, and only it uses the rules' metrics and metadata.
  const keepsExtras = loading.sources.translated !== undefined;
  const imported = readRatelimitFiles(files, (name) => loading.watch(name), keepsExtras);

  const position = loading.sources.file?.findPosition(["envoy", "files"]);
  for (const problem of imported.problems) loading.problems.push({ position, ...problem });
  for (const warning of imported.warnings) loading.warnings.push(warning);
  return imported;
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

/** Gossip cannot count the limits that Envoy sends. Without the settings for them, the rules decide, with a warning. */
function adaptToGossip(domain: Domain, { policies, coordination }: Settings): Domain {
  const { overridePolicy, shadowOverridePolicy, shareCounts, ...withoutOverrides } = domain;
  const configured = overridePolicy === undefined ? undefined : policies[overridePolicy];
  const usesGossip = (configured?.coordination ?? coordination) === "gossip";
  return usesGossip ? withoutOverrides : domain;
}
