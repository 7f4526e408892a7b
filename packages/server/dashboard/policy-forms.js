// The forms that change a policy. Each keeps the other options of the policy.

import { html } from "./html.js";
import { describeDifference, LimitFields, readLimits } from "./limit-fields.js";

const AFTER_REVERT = {
  code: "The definition in the code applies again.",
  file: "The definition in the file applies again. If the file has none, the policy is removed.",
  example: "The example policy applies again. If no example has this name, the policy is removed.",
};

/**
 * @param {import("../src/node/resources.ts").PolicyEntry} policy @param {number} revision
 * @param {keyof typeof AFTER_REVERT} source
 */
export function policyForms({ name, definition }, revision, source) {
  const { limits } = definition;
  const request = { method: "PUT", path: `policies/${name}`, revision };
  return /** @satisfies {Record<string, import("./service.js").Form>} */ ({
    edit: {
      ...request,
      title: `Edit the limits of ${name}`,
      action: "Save limits",
      content: html`<p>
          Only the limits that you change are saved, and they stay until you revert. New numbers keep the counts.
        </p>
        <${LimitFields} initial=${limits} />`,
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
      content: html`<p>${AFTER_REVERT[source]}</p>`,
    },
  });
}
