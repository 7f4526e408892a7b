// The JSON by which the admin API shows a node's configuration file to `tidegate config diff`. The descriptions are
// public.

import { overrideEntries } from "tidegate-schema";
import * as v from "valibot";
import { about, flag, listOf, resource, text, time } from "../../base/json-schemas.ts";
import { changedValue, policyDefinition } from "../resources.ts";

const writtenPolicy = resource("WrittenPolicy", {
  name: text(),
  isImported: flag("Whether the policy is from `envoy.files` or `envoy.xds`."),
  definition: about(
    v.nullable(policyDefinition),
    "The definition in the file. It is null if only changes made at run time name this policy.",
  ),
  edit: about(v.nullable(changedValue), "The change of the policy made at run time, or null."),
  overrides: listOf(v.strictObject(overrideEntries), "The overrides in the file."),
  assignedPlans: listOf(
    v.strictObject({ key: text(), plan: text() }),
    "The plans that were assigned to keys at run time.",
  ),
});

export const writtenPolicies = resource("WrittenPolicies", {
  at: time("The present time of the service, by which overrides end."),
  policies: listOf(writtenPolicy),
});

export type WrittenPolicy = v.InferOutput<typeof writtenPolicy>;
export type WrittenPolicies = v.InferOutput<typeof writtenPolicies>;
