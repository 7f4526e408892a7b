// The settings `policies`, `applications`, `defaultPolicy` and `region`: their schema, and their checks against the
// other settings.

import type { PolicyOptions } from "tidegate";
import { didYouMean, needsStore, show } from "tidegate/internal/options";
import type { PolicySource } from "tidegate-control";
import {
  checkPolicy,
  flag,
  LIMIT_EXAMPLE,
  named,
  optional,
  policyEntries,
  policyName,
  policyWith,
  type SectionOf,
  text,
} from "tidegate-schema";
import { fileName } from "../config/file-name.ts";
import type { Feature, Loading } from "../config/loading.ts";
import type { SettingPath } from "../config/settings.ts";
import { warnAboutPolicy } from "./policy-warnings.ts";
import { coordinationOf, coordinationsOf, type StoreSettings } from "./store/store-settings.ts";

const EXAMPLE = `{ api: { limits: [${LIMIT_EXAMPLE}] } }`;
/** Most policies to list in an error message. */
const MAX_NAMES = 12;

/** A setting that names a policy. `requirePolicy` checks that it exists. */
export const policyReference = text("a policy's name");

/** The entries of a policy in the file. The load replaces `overridesFile` by its rows. */
export const filePolicyEntries = {
  ...policyEntries,
  overridesFile: optional(fileName("the name of a CSV file"), {
    description: "[a CSV file](#many-customers) that gives keys their plans, beside `overrides`",
  }),
};

const schema = {
  policies: optional(named(policyName, policyWith(filePolicyEntries), EXAMPLE), {
    default: {},
    reloads: true,
    description: "at least one [policy](#policies), by name",
    otherwise: "required without `applications`, `envoy.files` or `envoy.xds`",
  }),
  applications: optional(flag, {
    description:
      "whether to add the policies of [applications that have joined](dashboard.md#applications) on Redis",
    otherwise: "`false`",
  }),
  defaultPolicy: optional(policyReference, {
    description:
      "the policy of requests that name no policy, or an unknown one. Without it, they are rejected",
  }),
  region: optional(text("a name of 1 to 64 characters", /^[\s\S]{1,64}$/), {
    description:
      "the region of this node, 1 to 64 characters: for [`regions`](recipes/regions.md) of policies, and for gossip",
  }),
};

/** The load adds `sources`, which names the other file that a policy has read, if any. */
export type LimiterSettings = SectionOf<typeof schema> &
  StoreSettings & { readonly sources?: Readonly<Record<string, PolicySource>> };

/** Returns the policy that a setting names. Reports a name that the file does not have. */
export function requirePolicy(
  { policies }: Pick<LimiterSettings, "policies">,
  path: SettingPath,
  name: string | undefined,
  loading: Loading,
): PolicyOptions | undefined {
  if (name === undefined || loading.isWrong(["policies", name])) return undefined;
  if (Object.hasOwn(policies, name)) return policies[name];

  const names = Object.keys(policies);
  // A file without policies is reported already, unless they are expected over xDS.
  if (names.length > 0 || loading.isSet("envoy.xds")) {
    const remedy = didYouMean(name, names) ?? listAvailable(names);
    loading.report(path, { expected: "the name of a policy", got: show(name), remedy });
  }
  return undefined;
}

function listAvailable(names: readonly string[]): string | undefined {
  if (names.length > MAX_NAMES) return undefined;
  return `available policies: ${names.join(", ") || "none in the file, and xDS policies cannot be used here"}`;
}

export function hasImportedPolicies(loading: Loading): boolean {
  return loading.isSet("envoy.files") || loading.isSet("envoy.xds");
}

export const policyFeature = {
  schema,

  async complete(settings, loading) {
    const policies = { ...settings.policies };
    const sources = { ...settings.sources };
    for (const [name, policy] of Object.entries(policies)) {
      const { overridesFile, ...options } = policy as PolicyOptions & { overridesFile?: string };
      if (overridesFile === undefined) continue;

      const { appendOverrideRows } = await import("./overrides-files.ts");
      policies[name] = {
        ...options,
        overrides: appendOverrideRows(overridesFile, name, options, loading),
      };
      sources[name] = { overridesFile };
    }
    return { policies, sources: Object.keys(sources).length > 0 ? sources : undefined };
  },

  check(settings, loading) {
    requireRedisForApplications(settings, loading);
    requireSomePolicy(settings, loading);
    requirePolicy(settings, "defaultPolicy", settings.defaultPolicy, loading);

    const { problem, warning } = loading.room.judge(settings.policies);
    if (warning !== undefined) loading.warnings.push(warning);
    if (problem !== undefined) {
      // Validation compiles each policy, which may not fit either.
      loading.problems.push({ message: problem });
      return;
    }

    for (const [name, options] of Object.entries(settings.policies)) {
      validatePolicy(name, options, settings, loading);
      warnAboutPolicy(name, options, coordinationOf(settings, options), loading);
    }
    warnAboutUnusedRegion(settings, loading);
  },
} satisfies Feature<LimiterSettings>;

function requireRedisForApplications(
  { applications, store }: LimiterSettings,
  loading: Loading,
): void {
  if (!applications || store !== "memory" || loading.isWrong("store")) return;

  loading.report("store", {
    expected: "the URL of the Redis that your applications use",
    got: "memory",
    remedy: "set it, or pass it as in `tidegate dashboard redis://127.0.0.1:6379`",
  });
}

function requireSomePolicy({ policies, applications }: LimiterSettings, loading: Loading): void {
  if (Object.keys(policies).length > 0 || applications || hasImportedPolicies(loading)) return;

  const wrong = loading.isSet("policies")
    ? `must have at least one policy, such as ${EXAMPLE}`
    : `is missing: write at least one, such as policies: ${EXAMPLE}`;
  loading.report("policies", { wrong });
}

/** Skips a policy that rests on a wrong setting. That is reported elsewhere, and would only cause further problems. */
function validatePolicy(
  name: string,
  options: PolicyOptions,
  settings: LimiterSettings,
  loading: Loading,
): void {
  const coordination = coordinationOf(settings, options);
  const lacksStore = settings.store === "memory" && needsStore(coordination);
  if (lacksStore || loading.isWrong("store", "coordination", "region", ["policies", name])) return;

  // The rows of a CSV file come last among the overrides. They are checked already, so we leave them out.
  const firstRowIndex = loading.csvRows.get(name)?.firstIndex;
  const overrides = options.overrides?.slice(0, firstRowIndex) ?? [];

  // The clients of a service follow `onStoreFailure` while it is down, so that option is valid under any coordination.
  checkPolicy(
    name,
    { ...options, overrides },
    { coordination, region: settings.region ?? "", hasClients: true },
    ({ path, ...problem }) => loading.report(path, problem),
  );
}

function warnAboutUnusedRegion(settings: LimiterSettings, loading: Loading): void {
  const usesRegion =
    settings.applications ||
    Object.values(settings.policies).some((policy) => policy.regions) ||
    coordinationsOf(settings, loading).includes("gossip");
  if (settings.region !== undefined && !usesRegion) {
    loading.unused.push("region has no effect, because no policy has regions or uses gossip");
  }
}
