// The settings `policies`, `applications`, `defaultPolicy` and `region`: their schema, and their checks against the
// other settings.

import type { CoordinationName, Limit, PolicyOptions } from "tidegate";
import { didYouMean, parseDuration, show } from "tidegate/internal/options";
import type { PolicySource } from "tidegate-control";
import { systemTimers, toMs } from "tidegate-control/base";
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
import {
  coordinationOf,
  coordinationsOf,
  describeUnusedOptions,
  needsStore,
  type StoreSettings,
} from "./store/store-settings.ts";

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
  const known = names.join(", ") || "none in the file, and xDS policies cannot be used here";
  const available = names.length <= MAX_NAMES ? `available policies: ${known}` : undefined;
  const remedy = didYouMean(name, names) ?? available;

  // A file without policies is reported already.
  if (names.length > 0 || loading.isSet("envoy.xds")) {
    loading.report(path, { expected: "the name of a policy", got: show(name), remedy });
  }
  return undefined;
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

  // The rows of a CSV file are checked already, and only choose plans.
  const overrides = options.overrides?.slice(0, loading.csvRows.get(name)?.firstIndex) ?? [];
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

function warnAboutPolicy(
  name: string,
  options: PolicyOptions,
  coordination: CoordinationName,
  loading: Loading,
): void {
  const unused = describeUnusedOptions(options, coordination);
  if (unused !== undefined) loading.unused.push(`policies.${name}: ${unused}`);

  const nowMs = toMs(systemTimers.timestamp());
  for (const [index, { until }] of (options.overrides ?? []).entries()) {
    if (until !== undefined && toMs(until) <= nowMs) {
      loading.unused.push(
        `${loading.nameOverride(name, index)} has no effect, because it ended at ${until}`,
      );
    }
  }

  warnAboutWindows(`policies.${name}.limits`, options.limits, loading);
  for (const [plan, limits] of Object.entries(options.plans ?? {})) {
    warnAboutWindows(`policies.${name}.plans.${plan}`, limits, loading);
  }
}

const DAY_MS = 86_400_000;

/** Fixed windows count from 1970-01-01. So one that is as long as a calendar period does not start with that period. */
const CALENDAR_PERIODS = [
  { minDays: 7, maxDays: 7, period: "week", problem: "starts on Thursdays" },
  { minDays: 28, maxDays: 31, period: "month", problem: "does not start with the month" },
  { minDays: 365, maxDays: 366, period: "year", problem: "does not start with the year" },
];

function warnAboutWindows(path: string, limits: readonly Limit[], loading: Loading): void {
  for (const [index, limit] of limits.entries()) {
    if (limit.algorithm !== "fixed-window" || limit.start === "first-request") continue;

    const days = parseDuration("window", limit.window) / DAY_MS;
    const match = CALENDAR_PERIODS.find(
      ({ minDays, maxDays }) => days >= minDays && days <= maxDays,
    );
    if (match === undefined) continue;

    const { period, problem } = match;
    loading.warnings.push(
      `${path}[${index}].window: a fixed window of ${days}d ${problem}; ` +
        `for calendar ${period}s, write algorithm: calendar-window and per: ${period}`,
    );
  }
}
