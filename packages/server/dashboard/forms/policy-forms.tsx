// The forms that change a policy.

import type { PolicyEntry } from "../../src/node/resources.ts";
import type { ChangeForm } from "../service.ts";
import { LimitFields } from "./limit-fields.tsx";
import { describeLimitEdits, readLimits } from "./limit-values.ts";

/** The place that defines a policy before any change at run time. */
export type PolicySource = "code" | "file" | "example";

const AFTER_REVERT: Record<PolicySource, string> = {
  code: "The definition in the code applies again.",
  file: "The definition in the file applies again. If the file has none, the policy is removed.",
  example: "The example policy applies again. If no example has this name, the policy is removed.",
};

/** Keeps the other options of the policy. */
export function editLimitsForm({ name, definition }: PolicyEntry, revision: number): ChangeForm {
  const { limits } = definition;

  return {
    title: `Edit the limits of ${name}`,
    submitLabel: "Save limits",
    content: (
      <>
        <p>
          Only the limits that you change are saved, and they stay until you revert. New numbers
          keep the counts.
        </p>
        <LimitFields initial={limits} />
      </>
    ),
    method: "PUT",
    path: `policies/${name}`,
    revision,
    readBody: (fields) => ({
      definition: { ...definition, limits: [...readLimits(fields, limits).values()] },
      base: definition,
    }),
    describeEdits: (fields) => describeLimitEdits(fields, limits),
    findNothingToSave: (fields) =>
      describeLimitEdits(fields, limits).length === 0 ? "change a limit first" : undefined,
    listSentLimits: (fields) => [...readLimits(fields, limits).keys()],
  };
}

export function revertForm(
  { name }: PolicyEntry,
  revision: number,
  source: PolicySource,
): ChangeForm {
  return {
    title: `Revert ${name} to the ${source}`,
    submitLabel: "Revert",
    isDangerous: true,
    content: <p>{AFTER_REVERT[source]}</p>,
    method: "DELETE",
    path: `policies/${name}`,
    revision,
  };
}
