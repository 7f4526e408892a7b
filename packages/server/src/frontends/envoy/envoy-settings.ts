// The section `envoy`: the rules that map Envoy's descriptors and quota buckets to policies and keys.
// A descriptor is a list of entries, such as [user=42, path=/login]. Rules form a tree, with a level for each entry.
// The "hits" of a descriptor are its cost. Each `description` is a cell in a table of the configuration reference.

import { validateIpv6Prefix } from "tidegate/internal/options";
import {
  checked,
  described,
  list,
  named,
  type OutputOf,
  oneOrMany,
  optional,
  policyEntries,
  type ReportProblem,
  recursive,
  refine,
  type Schema,
  type SectionOf,
  section,
  text,
} from "tidegate-schema";
import { fileName } from "../../config/file-name.ts";
import { policyReference } from "../../node/policy-settings.ts";
import { looseFlag, matchEntries, RULE_EXAMPLE, ruleList } from "./rule-schema.ts";
import { xdsSection } from "./xds/xds-settings.ts";

const DOMAIN_EXAMPLE = "{ descriptors: [{ key: user, policy: api }] }";
const QUOTA_EXAMPLE = "{ domain: edge, bucket: { name: api }, policy: api, key: user }";

const ruleEntries = {
  ...matchEntries,
  policy: optional(policyReference, { description: "the policy", otherwise: "no limit" }),
  plan: optional(text("a plan's name"), {
    description: "a plan of that policy",
    otherwise: "its `limits`",
  }),
  unit: optional(text("the name of a unit"), {
    description:
      "the unit that the hits count. Limits without a unit then count 1, and other units 0",
    otherwise: "hits count for every limit",
  }),
  shared: optional(looseFlag, { description: "`true`: all matching values have one count" }),
  ipv6Prefix: optional(
    checked(validateIpv6Prefix, { type: "integer", minimum: 32, maximum: 128 }),
    {
      description: "the value is an IP address, and IPv6 addresses are counted by their first bits",
    },
  ),
  replaces: optional(oneOrMany(policyReference, { mayBeEmpty: true }), {
    description: "policies that do not apply to a request that matches this rule",
  }),
  alternative: optional(looseFlag, {
    description:
      "`true`: of all descriptors of a request that match such rules, only one must be allowed",
  }),
};

/** Matches one entry of a descriptor. The rule of the last entry names the policy. */
export type DescriptorRule = SectionOf<typeof ruleEntries> & {
  readonly descriptors?: readonly DescriptorRule[];
  /** `detailed_metric`, `value_to_metric` and `metadata` of an imported rule, for `tidegate ratelimit`. */
  readonly original?: {
    readonly isDetailed: boolean | undefined;
    readonly showsValue: boolean | undefined;
    readonly metadata: unknown;
  };
};

// A rule has a list of rules for the next entry, so these two schemas refer to each other.
const descriptors = optional(
  recursive(() => rules),
  { description: "rules for the next entry" },
);

const rules: Schema<readonly DescriptorRule[]> = ruleList(
  refine(section({ ...ruleEntries, descriptors }, RULE_EXAMPLE), (rule, report, isWrong) => {
    rejectReplacingItself(rule, report);
    checkValueOptions(rule, report);
    // An invalid policy is missing from the rule too, but it has been reported already.
    if (rule.policy === undefined && !isWrong(["policy"])) rejectPolicyOptions(rule, report);
  }),
);

const domain = section(
  {
    descriptors: optional(rules, { default: [], description: "rules for the first entry" }),
    overridePolicy: optional(policyReference, {
      description:
        "counts the descriptors that carry their own limit. Without it, the rules decide them",
    }),
    shadowOverridePolicy: optional(policyReference, {
      description:
        "replaces `overridePolicy` if the policy of the descriptor's rule is in shadow mode",
    }),
    shareCounts: optional(looseFlag, {
      description:
        "`true`: such a descriptor uses the count of its rule, if that is a fixed window of the same length",
    }),
    headers: optional(looseFlag, {
      description: "`false`: responses have neither `RateLimit` nor `RateLimit-Policy`",
    }),
    chargeDenied: optional(looseFlag, {
      description: "whether a denied request still takes each cost that Envoy names, in full",
      otherwise: "only after a cost of 0 for the same key",
    }),
  },
  DOMAIN_EXAMPLE,
);

const quota = section(
  {
    domain: described(text(), "the `domain` of Envoy's quota filter"),
    bucket: optional(named(text(), text(), "{ name: api }"), {
      description: "entries that the id of the bucket must have",
    }),
    policy: described(policyReference, "a policy with one token bucket"),
    key: optional(text(), {
      description: "the entry whose value is the key. The id must have it",
      otherwise: 'all buckets have the key "all"',
    }),
  },
  QUOTA_EXAMPLE,
);

const { timeout, onStoreFailure, shadow, nearLimit } = policyEntries;

const entries = {
  domains: optional(named(text(), domain, `{ edge: ${DOMAIN_EXAMPLE} }`), {
    default: {},
    description: "[rules that map Envoy's descriptors](envoy.md#rules) to policies and keys",
  }),
  files: optional(oneOrMany(fileName("the name of a file or folder")), {
    description:
      "[files of envoyproxy/ratelimit](coming-from/envoy-ratelimit.md), or their folders",
  }),
  xds: optional(xdsSection, {
    description:
      "[an xDS server that sends limits](gateways.md#xds-settings), such as Envoy Gateway",
  }),
  fileDefaults: optional(
    section({ timeout, onStoreFailure, shadow, nearLimit }, "{ onStoreFailure: deny }"),
    {
      description:
        "`timeout`, `onStoreFailure`, `shadow` and `nearLimit` for the policies from `envoy.files` and `envoy.xds`",
    },
  ),
  quotas: optional(list(quota, `a list of rules such as [${QUOTA_EXAMPLE}]`), {
    description:
      "[rules for Envoy's quota filter](envoy-quota.md#rules): a shared limit without a call per request",
  }),
};

export const envoySchema = {
  envoy: optional(section(entries, "{ files: ratelimit/config }"), { reloads: true }),
};

export type Domain = OutputOf<typeof domain>;
export type QuotaRule = OutputOf<typeof quota>;
/** Once the configuration is loaded, `files` is gone: resolveEnvoyFiles() has added their policies and domains. */
export type EnvoySection = SectionOf<typeof entries>;
export type EnvoySettings = SectionOf<typeof envoySchema>;

function rejectReplacingItself(rule: SectionOf<typeof ruleEntries>, report: ReportProblem): void {
  if (rule.policy !== undefined && rule.replaces?.includes(rule.policy)) {
    report({ path: ["replaces"], wrong: "must not have the policy of its own rule" });
  }
}

/** `shared` and `ipv6Prefix` make sense only if the rule would count several values separately. */
function checkValueOptions(rule: SectionOf<typeof ruleEntries>, report: ReportProblem): void {
  const { value, shared, ipv6Prefix } = rule;
  const isExact = value !== undefined && value !== "" && !value.includes("*");
  const wrong = "has no effect on a rule with a single count: leave it out";

  if (isExact && shared !== undefined) {
    report({ path: ["shared"], wrong });
  } else if (ipv6Prefix && (isExact || shared !== undefined)) {
    report({ path: ["ipv6Prefix"], wrong });
  }
}

function rejectPolicyOptions(rule: SectionOf<typeof ruleEntries>, report: ReportProblem): void {
  const wrong = "has no effect on a rule without a policy: leave it out";
  for (const option of ["alternative", "plan", "unit"] as const) {
    if (rule[option]) report({ path: [option], wrong });
  }
}
