// The JSON of policies, overrides and their changes in the admin API. Each schema yields a type for the service, the
// commands and the dashboard, and its part of the OpenAPI document. So the descriptions here are public. A `resource`
// gets a name in that document.

import type { Limit } from "tidegate";
import { COORDINATIONS, FAILURE_ANSWERS } from "tidegate/internal/options";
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

// The file nests overrides in their policy, and the key in its override. In the API, a definition has neither.
const { overrides: _overrides, ...entriesWithoutOverrides } = policyEntries;
const { key: _key, ...entriesWithoutKey } = overrideEntries;

export const policyDefinition = about(section(entriesWithoutOverrides, "{ limits: [...] }"), {
  title: "PolicyDefinition",
  description: "A policy as it is written in the configuration file, without its overrides.",
});

const off = v.exactOptional(listOf(text(), "The ids of the limits that are switched off."));

export const overrideDefinition = resource("OverrideDefinition", { ...entriesWithoutKey, off });

export const origin = resource(
  "Origin",
  {
    id: text(
      "The unique id of the change. Two changes can have the same `revision` after a network partition, but " +
        "never the same id.",
    ),
    revision: count("The number of the change in the change log, such as 4 for change #4."),
    at: time(),
    author: text(),
    caller: text(
      "The name of the token or certificate that made the change. Unlike `author`, the caller cannot choose " +
        "it.",
    ),
    reason: text(),
  },
  "The change that set this policy or override. It is absent if the definition comes from the " +
    "configuration file or from an application's code.",
);

export const codeOrigin = v.optional(
  resource(
    "Code",
    {
      applications: listOf(
        text(),
        "The names of the applications that define the policy. Changes reach only those of their processes " +
          "that have joined the dashboard.",
      ),
      isRunning: flag(
        "Whether a process of these applications has joined, and has run in the last 25 seconds.",
      ),
    },
    "It is present if the policy is defined in the code of applications, and not in a configuration file.",
  ),
);

// PolicyEdits, Limit and Grant are types of other packages. Their schemas here never validate anything, and only
// describe responses. So each is cast to the original type, which the service can then pass on as it is.
const policyEdits = resource(
  "PolicyEdits",
  {
    edits: listOf(
      v.strictObject({
        option: v.optional(
          text(
            "The name of the policy option that this edit sets. If it is absent, the edit concerns limits.",
          ),
        ),
        plan: v.optional(
          text(
            "The plan whose limits are edited. It is absent for the standard limits of the policy.",
          ),
        ),
        from: optionalOf(
          v.unknown(),
          "The limit or the option's value before the edit. It is absent if the edit adds it.",
        ),
        to: optionalOf(
          v.unknown(),
          "The limit or the option's value after the edit. It is absent if the edit removes it.",
        ),
        addsPlan: optionalOf(
          v.literal(true),
          "True if the plan is new, and is created together with this limit.",
        ),
        order: v.optional(
          listOf(
            v.unknown(),
            "If it is present, the edit only sorts the limits into the order of this list.",
          ),
        ),
      }),
    ),
    ids: optionalOf(
      v.unknown(),
      "The ids that the limits had when the edits were made. The service uses them to find a limit whose id " +
        "has changed since.",
    ),
  },
  "The edits by which a policy differs from its definition in the configuration file or in an " +
    "application's code.",
) as v.GenericSchema<unknown, PolicyEdits>;

export const limitData = limit as unknown as v.GenericSchema<unknown, Limit>;

const grant = resource("Grant", {
  limit: text("The id of the calendar window whose limit the grant raises."),
  units: count(),
  at: time(),
  periodEnd: time("The time at which the grant expires at the latest, whichever plan the key has."),
  period: optionalOf(
    v.strictObject({ per: text(), end: time() }),
    'The period for which the grant was made: its length, such as "day", and its end.',
  ),
  ids: optionalOf(
    v.unknown(),
    "The ids that the calendar windows had when the grant was made. The service uses them to find the " +
      "raised window after the limits have changed.",
  ),
}) as v.GenericSchema<unknown, Grant>;

/** Whatever a change can set. */
export const changedValue = v.union([policyDefinition, policyEdits, overrideDefinition, grant]);

/** The numbers of a key before a reset. The schema allows further fields, which the type does not need. */
const numbersBeforeReset = listOf(
  v.looseObject(limitStatus.entries) as unknown as typeof limitStatus,
);

const keyCounts = resource(
  "KeyCounts",
  {
    gainPlan: count(),
    losePlan: count(),
    changePlan: count(),
    changeOverride: count(
      "The keys whose plan stays, but whose own limits, block or end date differ.",
    ),
    keepRunTimePlan: count(
      "The keys whose plan differs in the file, but which keep the plan that was assigned at run time.",
    ),
  },
  "For a reload of a policy, the numbers of keys that it affects. A key is in one of them at most, and a " +
    "pattern counts as one key.",
);

export const change = resource("Change", {
  ...origin.entries,
  kind: about(
    v.picklist(CHANGE_KINDS),
    "What was changed. The kinds `override`, `plan` and `billing-day` set or remove settings of a key, and are " +
      "named after the first of these that they have. The kind `lift` ends a block of the configuration file. The " +
      "kind `reload` records that a node has applied another configuration file.",
  ),
  policy: text("For a reload, `*` stands for the rest of the file, such as `access`."),
  keys: v.optional(keyCounts),
  key: v.optional(
    text("The key or pattern that was changed. It is absent for a change of a policy."),
  ),
  grantId: v.optional(text("For a grant, the `id` of the request that made it.")),
  before: about(
    v.nullable(v.union([changedValue, numbersBeforeReset])),
    "The definition that was in force before the change, or null if there was none. For a reset, it is " +
      "the state of the key's limits before they were cleared.",
  ),
  after: v.nullable(changedValue),
  summary: text('The change in words, such as "blocked until 2027-01-31T12:00:00.000Z".'),
  beforeSummary: v.optional(text("`before` in words. It is absent if there is nothing to show.")),
  afterSummary: v.optional(text("`after` in words. It is absent if there is nothing to show.")),
  undoSummary: v.optional(
    text("If the change can be undone, the limits that would apply afterwards, in words."),
  ),
  undoes: v.optional(text("The id of the change that this one undoes.")),
  undoesRevision: v.optional(
    count(
      "The revision of the change that this one undoes. It is absent once the log no longer has that " +
        "change.",
    ),
  ),
  remaining: v.optional(
    count(
      "In the response to a grant, the units that remain of the raised limit, if they are known.",
    ),
  ),
  canUndo: flag(),
  conflict: flag(
    "Whether this change was replaced by one that was made on the other side of a network partition.",
  ),
});

export type KeyCounts = v.InferOutput<typeof keyCounts>;
export type Origin = v.InferOutput<typeof origin>;
export type ChangeEntry = v.InferOutput<typeof change>;

// Lists

/** The fields that all paged lists share. */
const pageEntries = {
  revision: count(),
  total: count("The number of matches on all pages together."),
  next: v.optional(
    text("Pass this value as `after` to get the next page. It is absent on the last page."),
  ),
};

export const changeList = resource("ChangeList", {
  ...pageEntries,
  changes: listOf(change, "The changes on this page, newest first."),
});

export const overrideEntry = resource("Override", {
  ...overrideEntries,
  off,
  summary: text(),
  origin: v.optional(origin),
  code: codeOrigin,
});

export const overridePage = resource("OverrideList", {
  ...pageEntries,
  overrides: listOf(overrideEntry, "The overrides that have not expired, sorted by key."),
});

export const batchResult = resource("BatchResult", {
  revision: count(),
  changed: count(
    "The number of keys that were changed. The other keys were already as requested, or are listed in " +
      "`conflicts`.",
  ),
  conflicts: listOf(
    v.strictObject({ key: text(), detail: text() }),
    "The keys that were not changed because of a conflict, each with the reason. It also lists each key that " +
      "looks like a pattern or an IP range, because only the key with that name was changed.",
  ),
});

const policyEntry = resource("Policy", {
  name: text(),
  coordination: v.picklist(COORDINATIONS),
  definition: policyDefinition,
  timeoutMs: v.optional(
    count(
      "How long a check waits for Redis: the `timeout` of the definition, or the default that applies. It is " +
        "absent if the policy does not use Redis.",
    ),
  ),
  onStoreFailure: optionalOf(
    v.picklist(FAILURE_ANSWERS),
    "The answer if Redis does not respond in that time: that of the definition, or the default that applies. " +
      "It is absent if the policy does not use Redis.",
  ),
  summary: text(
    'The standard limits of the policy in words, such as "burst of 100, refilled at 10/s".',
  ),
  difference: v.optional(
    text(
      "Says in words how the policy differs from the configuration file or the application's code, if it " +
        "was changed at run time.",
    ),
  ),
  baseLimits: about(
    v.record(text(), listOf(limitData)),
    'The limits of each plan, from which you can build an override. The standard limits are under "". The ' +
      "`name` of each limit is set to its id.",
  ),
  planSummaries: optionalOf(
    v.record(text(), text()),
    "The limits of each plan in words, by the name of the plan.",
  ),
  origin: v.optional(origin),
  code: codeOrigin,
  overrideCount: count(),
});

export const policyList = resource("PolicyList", {
  revision: count(),
  policies: listOf(policyEntry),
});

export type ChangeList = v.InferOutput<typeof changeList>;
export type OverrideEntry = v.InferOutput<typeof overrideEntry>;
export type OverridePage = v.InferOutput<typeof overridePage>;
export type BatchResult = v.InferOutput<typeof batchResult>;
export type PolicyEntry = v.InferOutput<typeof policyEntry>;
export type PolicyList = v.InferOutput<typeof policyList>;
