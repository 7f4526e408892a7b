// The forms that change a policy. Each keeps the other options of the policy.

import { Facts } from "./components.js";
import { html } from "./html.js";
import { LimitFields, readLimits } from "./limit-fields.js";

/** @param {import("../../../../node/resources.ts").PolicyEntry} policy @param {number} revision */
export function policyForms({ name, definition, summary, candidateSummary }, revision) {
  const { candidate, ...withoutCandidate } = definition;
  const request = { method: "PUT", path: `policies/${name}`, revision };
  return /** @satisfies {Record<string, import("./service.js").Form>} */ ({
    edit: {
      ...request,
      title: `Edit the limits of ${name}`,
      action: "Save limits",
      content: html`<p>The limits apply at once to all keys without an override. Counts are kept.</p>
        <${LimitFields} initial=${definition.limits} />`,
      read: (fields) => ({ definition: { ...definition, limits: readLimits(fields) } }),
    },
    revert: {
      ...request,
      method: "DELETE",
      title: `Revert ${name} to the file`,
      action: "Revert",
      isDangerous: true,
      content: html`<p>The definition in the file applies again. If the file has none, the policy is removed.</p>`,
    },
    tryCandidate: {
      ...request,
      title: `Try a candidate for ${name}`,
      action: "Save candidate",
      content: html`<p>A candidate counts beside the enforced limits, and denies nothing.</p>
        <${LimitFields} initial=${candidate ?? definition.limits} />`,
      read: (fields) => ({ definition: { ...definition, candidate: readLimits(fields) } }),
    },
    enforce: {
      ...request,
      title: `Enforce the candidate of ${name}`,
      action: "Enforce",
      content: html`<${Facts} of=${{ Before: summary, After: candidateSummary }} />`,
      read: () => ({ definition: { ...withoutCandidate, limits: candidate } }),
    },
    discard: {
      ...request,
      title: `Discard the candidate of ${name}`,
      action: "Discard",
      content: html`<p>The enforced limits do not change.</p>`,
      read: () => ({ definition: withoutCandidate }),
    },
  });
}
