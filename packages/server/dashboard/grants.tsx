// The grants of a key, and the form that adds one.

import type { Explanation } from "../src/node/resources.ts";
import { undoForm } from "./changes-page.tsx";
import { Byline, Card, Facts, Key } from "./components.tsx";
import { withLocalTimes } from "./format.ts";
import { useMayChange, useService } from "./service.ts";

/** Only a key with a calendar window has the button. */
export function GrantButton({ explanation }: { explanation: Explanation }) {
  const { policy, key, revision, definitions, limitName } = explanation;
  const { open } = useService();
  const windows = definitions.filter(({ algorithm }) => algorithm === "calendar-window");

  const content = (
    <>
      <Facts of={{ Policy: policy, Key: <Key value={key} /> }} />
      <div class="split">
        <label>
          Units
          <input name="units" type="number" min="1" required />
        </label>
        <label>
          Limit
          <select name="limit">
            {windows.map(({ name }) => (
              <option selected={name === limitName}>{name}</option>
            ))}
          </select>
        </label>
      </div>
      <label>
        End of the billing period (optional)
        <input name="periodEnd" type="datetime-local" />
      </label>
      <p class="muted">
        The key gets these units on top of its limit, until the end of the present period.
      </p>
    </>
  );

  const openForm = () => {
    // If the answer is lost, sending the form again must not grant twice.
    const id = crypto.getRandomValues(new Uint32Array(2)).join("-");

    open({
      title: "Grant extra units",
      action: "Grant",
      content,
      method: "POST",
      path: `policies/${policy}/grants`,
      revision,
      read: (fields) => ({
        key,
        id,
        units: Number(fields.get("units")),
        limit: fields.get("limit"),
        periodEnd: fields.get("periodEnd")
          ? new Date(`${fields.get("periodEnd")}`).toISOString()
          : undefined,
      }),
    });
  };

  return (
    windows.length > 0 && (
      <button type="button" onClick={openForm}>
        Grant units
      </button>
    )
  );
}

export function Grants({ explanation }: { explanation: Explanation }) {
  const { grants, policy, revision } = explanation;
  const { open } = useService();
  const mayChange = useMayChange()(policy);

  const rows = grants?.map((grant) => (
    <li key={grant.id} class="entry">
      <div>
        <p class="lead">{withLocalTimes(grant.summary)}</p>
        <Byline origin={grant} />
      </div>
      {mayChange && (
        <button type="button" onClick={() => open(undoForm(grant, revision))}>
          Undo
        </button>
      )}
    </li>
  ));

  return (
    rows && (
      <Card title="Grants">
        <ul class="rows">{rows}</ul>
      </Card>
    )
  );
}
