// The forms that change a policy. Each keeps the other options of the policy.

import type { PolicyEntry } from "../src/node/resources.ts";
import { describeDifference, LimitFields, readLimits } from "./limit-fields.tsx";
import type { Form } from "./service.ts";

const AFTER_REVERT = {
  code: "The definition in the code applies again.",
  file: "The definition in the file applies again. If the file has none, the policy is removed.",
  example: "The example policy applies again. If no example has this name, the policy is removed.",
};

export function policyForms(
  { name, definition }: PolicyEntry,
  revision: number,
  source: keyof typeof AFTER_REVERT,
) {
  const { limits } = definition;
  const request = { method: "PUT", path: `policies/${name}`, revision };

  return {
    edit: {
      ...request,
      title: `Edit the limits of ${name}`,
      action: "Save limits",
      content: (
        <>
          <p>
            Only the limits that you change are saved, and they stay until you revert. New numbers
            keep the counts.
          </p>
          <LimitFields initial={limits} />
        </>
      ),
      read: (fields) => ({
        definition: { ...definition, limits: [...readLimits(fields, limits).values()] },
        base: definition,
      }),
      difference: (fields) => describeDifference(limits, readLimits(fields, limits)),
    },
    revert: {
      ...request,
      method: "DELETE",
      title: `Revert ${name} to the ${source}`,
      action: "Revert",
      isDangerous: true,
      content: <p>{AFTER_REVERT[source]}</p>,
    },
  } satisfies Record<string, Form>;
}
