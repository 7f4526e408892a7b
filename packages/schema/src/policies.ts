// The schemas of an override and of a policy, with the descriptions from which their documentation is generated.
// They check the shape, and leave the values to the library: see policy-checks.ts.

import type { OverrideOptions, PolicyOptions } from "tidegate";
import {
  COORDINATIONS,
  canonicalKey,
  FAILURE_ANSWERS,
  MAX_KEY_LENGTH,
  NAME_PATTERN,
  optionError,
  PARTITIONS,
  readBillingDay,
  readShare,
  show,
  validateName,
  validateOverride,
} from "tidegate/internal/options";
import { list, named, section } from "./collections.ts";
import { described, optional } from "./entries.ts";
import { asWritten, LIMIT_EXAMPLE, limits } from "./limits.ts";
import { attempt, type ReportProblem, refine, type Schema, type SchemaProblem } from "./parse.ts";
import { checkLimitsAndOverrides, checkOption } from "./policy-checks.ts";
import { adviseOnDate, readTimeText } from "./time-text.ts";
import { checked, checkedText, flag, text, whole, withUnit, word } from "./values.ts";

const OVERRIDE_EXAMPLE = '{ key: "user:vip-*", unlimited: true }';

/**
 * Returns the time in RFC 3339. The library also accepts milliseconds since the epoch, but nobody can read those in a
 * file.
 */
function validateUntil(field: string, until: unknown): string {
  const time = typeof until === "string" ? toRfc3339(until) : undefined;
  if (time !== undefined && isValidUntil(time)) return time;

  const expected = 'a time with its offset, such as "2027-01-31T12:00:00Z"';
  throw optionError(field, expected, until, adviseOnDate(until));
}

/** Returns undefined for a time without a zone, which each node could read differently. */
function toRfc3339(text: string): string | undefined {
  const time = readTimeText(text.trim());
  return time?.offset && `${time.minute}:${time.seconds}${time.offset}`;
}

/** The library checks only whole overrides. So this completes a single field to the simplest one, a block. */
function validateField(field: { key: string } | { until: string }) {
  return validateOverride([], { key: "*", blocked: true, ...field });
}

function isValidUntil(until: string): boolean {
  const problems: SchemaProblem[] = [];
  attempt(
    () => validateField({ until }),
    (problem) => problems.push(problem),
  );
  return problems.length === 0;
}

export const overrideEntries = {
  key: described(
    checkedText(
      asWritten<string>((_, key) => validateField({ key: key as string })),
      { minLength: 1, maxLength: MAX_KEY_LENGTH },
    ),
    'a key, a pattern such as `"user:vip-*"`, or an IP range such as `10.0.0.0/8`. `exact(a*)` is only the key `a*`',
  ),
  plan: optional(text("a plan's name"), {
    description:
      "a [plan](policies.md#plans) of the policy, whichever plan or limits the request has",
  }),
  limits: optional(limits, {
    description:
      "1 to 8 limits, each of which replaces the limit with the same id, or is added under a new name",
  }),
  only: optional(flag, { description: "`true`: the other limits of the policy do not apply" }),
  billingDay: optional(
    checked<number | string>(readBillingDay, {
      type: ["integer", "string"],
      examples: [15, "03-15"],
    }),
    {
      description:
        'the day on which its months and years start, under any plan: 1 to 31, or with a month, as in `"03-15"`',
    },
  ),
  unlimited: optional(flag, { description: "`true`: always allowed, and not counted" }),
  blocked: optional(flag, { description: "`true`: always denied" }),
  // An unquoted number must stay a number here, so that the message does not show it as a string.
  until: optional(checkedText(validateUntil, { asWritten: false }), {
    description:
      "when the override ends, such as `2027-01-31T12:00:00Z` or `2027-01-31T13:00:00+01:00`",
    otherwise: "no end",
  }),
} satisfies Record<keyof OverrideOptions, Schema>;

/** An override, checked without its policy. */
export const override: Schema<OverrideOptions> = refine(
  section(overrideEntries, OVERRIDE_EXAMPLE),
  (value, report) => {
    attempt(() => validateOverride([], value), report);
  },
);

const overrides = refine(
  list(override, `a list of overrides such as [${OVERRIDE_EXAMPLE}]`),
  reportRepeatedKeys,
);

function reportRepeatedKeys(all: readonly OverrideOptions[], report: ReportProblem): void {
  const firstIndexByKey = new Map<string, number>();

  for (const [index, { key }] of all.entries()) {
    // Two spellings of one IP range are the same key.
    const canonical = canonicalKey(key);
    const first = firstIndexByKey.get(canonical);
    if (first === undefined) {
      firstIndexByKey.set(canonical, index);
    } else {
      const wrong = `${show(key)} is written twice`;
      report({ path: [index, "key"], wrong, repeats: [first, "key"] });
    }
  }
}

/** The name of a new policy or plan. */
export const policyName: Schema<string> = checkedText(validateName, {
  pattern: NAME_PATTERN.source,
});

const share = checked(asWritten<number | string>(readShare), {
  type: ["number", "string"],
  minimum: 0,
  maximum: 1,
});

/** The entries of a policy. Their values stay as they are written, and the library fills in the defaults. */
export const policyEntries = {
  limits: described(limits, "a list of 1 to 8 limits"),
  plans: optional(named(policyName, limits, `{ pro: [${LIMIT_EXAMPLE}] }`), {
    description:
      "[other lists of limits](policies.md#plans) by name, which a request or an override chooses",
  }),
  coordination: optional(word(COORDINATIONS), {
    description:
      "how nodes share the counts of this policy: `local`, `central`, `hybrid` or `gossip`",
    otherwise: "that of the file",
  }),
  nearLimit: optional(share, {
    description:
      "the usage from which decisions have the flag [`nearLimit`](policies.md): `80%` or `0.8`; above 0, up to 1",
    otherwise: "`80%`",
  }),
  thresholds: optional(
    named(policyName, list(share, "a list such as [80%, 100%]"), "{ month: [80%, 100%] }"),
    {
      description:
        "[usage to report](policies.md#thresholds) for each named window or log, such as `{ month: [80%, 100%] }`",
    },
  ),
  shadow: optional(flag, {
    description:
      "`true`: the policy [decides and reports, but never denies](policies.md#limits-that-warn)",
    otherwise: "`false`",
  }),
  blockFor: optional(withUnit(checkOption("blockFor")), {
    description:
      "with `local` and `central`: [how long a denial blocks a key](policies.md#blocks-after-a-denial), such as `15m`",
  }),
  idTtl: optional(withUnit(checkOption("idTtl")), {
    description:
      "how long the `id` of a request is stored, so that a repetition is charged only once: `1ms` to `1d`",
    otherwise: "`1m`",
  }),
  overrides: optional(overrides, {
    description: "[other limits for some keys](policies.md), no limits, or a block",
  }),
  timeout: optional(withUnit(checkOption("timeout")), {
    description: "[how long a check waits for the store](failures.md): `1ms` to `1s`",
    otherwise: "`50ms`, or `500ms` with `hybrid`; for Envoy, [80 % of its timeout](gateways.md)",
  }),
  onStoreFailure: optional(word(FAILURE_ANSWERS), {
    description:
      "the answer if the store times out: [`allow`, `deny`, `local` or `share`](failures.md)",
    otherwise: "`local`",
  }),
  maxOvershoot: optional(
    checked(checkOption("maxOvershoot"), { type: "number", exclusiveMinimum: 0, maximum: 1 }),
    {
      description:
        "the [fraction of a limit](coordination.md) that nodes may allow on credit, beyond the limit: " +
        "above 0, up to 1; with `gossip`, none unless set",
      otherwise: "`0.25`",
    },
  ),
  minCredit: optional(
    checked(checkOption("minCredit"), { type: "integer", minimum: 0, maximum: 1e9 }),
    {
      description:
        "with `maxOvershoot`: [smallest credit on each node](coordination.md#many-nodes-or-a-distant-redis), " +
        "however many nodes there are",
      otherwise: "`0`",
    },
  ),
  partition: optional(word(PARTITIONS), {
    description:
      "with `gossip`: the limit of a node [while other nodes are unreachable](#gossip): `full` or `share`",
    otherwise: "`full`",
  }),
  regions: optional(named(text(), whole(1, 1_000), "{ eu: 3, us: 1 }"), {
    description:
      "[weights that split the limits between regions](recipes/regions.md), such as `{ eu: 3, us: 1 }`",
  }),
} satisfies Record<keyof PolicyOptions, Schema>;

/** Returns the schema of a policy with its overrides. `entries` may have more than `policyEntries`. */
export function policyWith(entries: typeof policyEntries): Schema<PolicyOptions> {
  return refine(section(entries, `{ limits: [${LIMIT_EXAMPLE}] }`), checkLimitsAndOverrides);
}

/** A policy with its overrides. */
export const policy: Schema<PolicyOptions> = policyWith(policyEntries);
