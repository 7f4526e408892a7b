// The form that grants a key extra units. Only calendar windows accept grants.

import { markExact } from "tidegate/internal/options";
import type { Explanation } from "../../src/node/reports/explanation-resources.ts";
import { readText } from "../components/form-events.ts";
import { TextField } from "../components/text-field.tsx";
import { type ChangeForm, useService } from "../service.ts";
import { TargetFacts } from "./target.tsx";

/** Renders nothing for a key without a calendar window. */
export function GrantButton({ explanation }: { explanation: Explanation }) {
  const { openForm } = useService();
  if (listCalendarWindows(explanation).length === 0) return undefined;

  // The form is created on the click, because each grant needs a new id.
  return (
    <button type="button" onClick={() => openForm(grantForm(explanation))}>
      Grant units
    </button>
  );
}

function grantForm(explanation: Explanation): ChangeForm {
  const { policy, key, revision } = explanation;
  // An idempotency key: if the response is lost, sending the form again must not grant twice.
  const id = crypto.getRandomValues(new Uint32Array(2)).join("-");

  return {
    title: "Grant extra units",
    submitLabel: "Grant",
    content: <GrantFields explanation={explanation} />,
    method: "POST",
    path: `policies/${policy}/grants`,
    revision,
    readBody(fields) {
      const periodEnd = readText(fields, "periodEnd");
      return {
        key: markExact(key),
        id,
        units: Number(fields.get("units")),
        limit: fields.get("limit"),
        plan: fields.get("plan") || undefined,
        periodEnd: periodEnd ? new Date(periodEnd).toISOString() : undefined,
      };
    },
  };
}

function GrantFields({ explanation }: { explanation: Explanation }) {
  const { definition } =
    useService().policies.find(({ name }) => name === explanation.policy) ?? {};
  const plans = Object.keys(definition?.plans ?? {});
  const isAssigned = explanation.override?.plan !== undefined;

  return (
    <>
      <TargetFacts target={explanation} />
      <div class="split">
        <label>
          Units
          <input name="units" type="number" min="1" required />
        </label>
        <label>
          Limit
          <select name="limit">
            {listCalendarWindows(explanation).map(({ name, per }) => (
              <option value={name} selected={name === explanation.limitName}>
                {/* A limit without a name has an id such as "/1d" in its place. */}
                {name?.startsWith("/") ? `per ${per}` : name}
              </option>
            ))}
          </select>
        </label>
      </div>
      {plans.length > 0 && !isAssigned && (
        <label>
          The customer's plan
          <select name="plan">
            <option value="">as in their last request</option>
            {plans.map((name) => (
              <option>{name}</option>
            ))}
          </select>
        </label>
      )}
      <TextField
        label="End of the billing period (optional)"
        name="periodEnd"
        type="datetime-local"
      />
      <p class="muted">
        The key gets these units on top of its limit, until the end of the present period.
      </p>
    </>
  );
}

function listCalendarWindows({ definitions }: Explanation) {
  return definitions.filter((limit) => limit.algorithm === "calendar-window");
}
