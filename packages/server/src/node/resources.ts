// The JSON of policies, overrides and their changes in the admin API. Each schema yields a type for the service, the
// commands and the dashboard, and its part of the OpenAPI document. So the descriptions here are public. A `resource`
// gets a name in that document.

import type { Limit } from "tidegate";
import { COORDINATIONS } from "tidegate/internal/options";
import type { Grant } from "tidegate/internal/service";
import { CHANGE_KINDS, type PolicyEdits } from "tidegate-control";
import { limit, overrideEntries, policyEntries, section } from "tidegate-schema";
import * as v from "valibot";
import {
  about,
  count,
  flag,
  listOf,
  optionalOf,
  resource,
  text,
  time,
} from "../base/json-schemas.ts";
import { limitStatus } from "../calls/results.ts";

// Definitions, and their changes

const { overrides: _overrides, ...entriesWithoutOverrides } = policyEntries;
const { key: _key, ...entriesWithoutKey } = overrideEntries;

export const policyDefinition = about(section(entriesWithoutOverrides, "{ limits: [...] }"), {
  title: "PolicyDefinition",
  description: "A policy as in the configuration file, without its overrides",
});

const overrideDefinition = resource("OverrideDefinition", entriesWithoutKey);

const origin = resource(
  "Origin",
  {
    id: text("Tells two changes apart if both sides of a partition have used the same number"),
    revision: count("The number of the change: 4 for #4"),
    at: time(),
    author: text(),
    caller: text("Name of the token or certificate. Unlike `author`, the caller cannot choose it"),
    reason: text(),
  },
  "The change that set something. Absent if it is from the file or the code",
);

export const code = v.optional(
  resource(
    "Code",
    {
      applications: listOf(text(), "Their names. Only processes that have joined follow changes"),
      isRunning: flag("Whether such a process has run in the last 25 seconds"),
    },
    "Present if the policy is from the code of applications",
  ),
);

// These three have their types in other packages. The casts keep those types, and the schemas only document them.
const policyEdits = resource(
  "PolicyEdits",
  {
    edits: listOf(
      v.strictObject({
        option: v.optional(text("The name of an option. Without it, the values are limits")),
        plan: v.optional(text("The plan of the limit")),
        from: optionalOf(v.unknown(), "Absent if it is added"),
        to: optionalOf(v.unknown(), "Absent if it is removed"),
        addsPlan: optionalOf(v.literal(true), "The plan is added with this limit"),
        order: v.optional(listOf(v.unknown(), "Only sorts the limits, as in this list")),
      }),
    ),
    ids: optionalOf(v.unknown(), "The ids that the limits had, so that the edits can follow them"),
  },
  "The difference of a policy from the file or the code",
) as v.GenericSchema<unknown, PolicyEdits>;

export const limitData = limit as unknown as v.GenericSchema<unknown, Limit>;

const grant = resource("Grant", {
  limit: text("Id of the calendar window"),
  units: count(),
  at: time(),
  periodEnd: time("Its latest end, under any plan"),
  period: optionalOf(
    v.strictObject({ per: text(), end: time() }),
    "The period of the window at the time of the grant",
  ),
  ids: optionalOf(
    v.unknown(),
    "The ids that the windows had, so that the grant can follow its own",
  ),
}) as v.GenericSchema<unknown, Grant>;

const definition = v.union([policyDefinition, policyEdits, overrideDefinition, grant]);

/** The numbers of a key before a reset. The schema allows further fields, which the type does not need. */
const numbersBeforeReset = listOf(
  v.looseObject(limitStatus.entries) as unknown as typeof limitStatus,
);

export const change = resource("Change", {
  ...origin.entries,
  kind: about(
    v.picklist(CHANGE_KINDS),
    "plan: an override that only assigns one. It changes apart from the other override of its key",
  ),
  policy: text(),
  key: v.optional(text("Key or pattern; absent for a policy")),
  grantId: v.optional(text("Only for a grant: the id of its request")),
  before: about(
    v.nullable(v.union([definition, numbersBeforeReset])),
    "The definition in force before; null for none. For a reset: the numbers of the key",
  ),
  after: v.nullable(definition),
  summary: text('The change in words: "blocked until 2027-01-31T12:00:00.000Z"'),
  undoes: v.optional(text("Id of the change that this one undoes")),
  undoesRevision: v.optional(count("Its number, while it is in the list")),
  remaining: v.optional(
    count("Only in the answer to a grant: the units left of the raised limit, if known"),
  ),
  canUndo: flag(),
  conflict: flag("Whether a change from the other side of a partition has replaced it"),
});

export type Origin = v.InferOutput<typeof origin>;
export type ChangeEntry = v.InferOutput<typeof change>;

// Lists

/** The fields that all paged lists share. */
const pageEntries = {
  revision: count(),
  total: count("Number of matches on all pages"),
  next: v.optional(text("Pass it as `after` to get the next page. Absent on the last one")),
};

export const changeList = resource("ChangeList", {
  ...pageEntries,
  changes: listOf(change, "Newest first"),
});

export const overrideEntry = resource("Override", {
  ...overrideEntries,
  summary: text(),
  pinsPlan: v.optional(
    flag("True if `plan` was set with the limits, so a new plan of the key does not apply"),
  ),
  origin: v.optional(origin),
  code,
});

export const overrideList = resource("OverrideList", {
  ...pageEntries,
  overrides: listOf(overrideEntry, "Overrides that have not ended, by key"),
});

export const batchResult = resource("BatchResult", {
  revision: count(),
  changed: count(
    "Number of keys that were changed. The others were as requested already, or are conflicts",
  ),
  conflicts: listOf(
    v.strictObject({ key: text(), detail: text() }),
    "Keys that were left as they are",
  ),
});

const policyEntry = resource("Policy", {
  name: text(),
  coordination: v.picklist(COORDINATIONS),
  definition: policyDefinition,
  summary: text('The limits in words: "burst of 100, refilled at 10/s"'),
  difference: v.optional(text("How a change makes it differ from the file or the code")),
  baseLimits: about(
    v.record(text(), listOf(limitData)),
    'The limits by plan, "" for none, as a start for an override. Each has its id as its name',
  ),
  planSummaries: optionalOf(v.record(text(), text()), "The same for each plan"),
  origin: v.optional(origin),
  code,
  overrideCount: count(),
});

export const policyList = resource("PolicyList", {
  revision: count(),
  policies: listOf(policyEntry),
});

export type ChangeList = v.InferOutput<typeof changeList>;
export type OverrideEntry = v.InferOutput<typeof overrideEntry>;
export type OverridePage = v.InferOutput<typeof overrideList>;
export type BatchResult = v.InferOutput<typeof batchResult>;
export type PolicyEntry = v.InferOutput<typeof policyEntry>;
export type PolicyList = v.InferOutput<typeof policyList>;
