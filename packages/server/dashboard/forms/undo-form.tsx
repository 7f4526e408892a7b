// The form that undoes a change.

import type { ChangeEntry } from "../../src/node/resources.ts";
import { Facts } from "../components/layout.tsx";
import { Key } from "../components/links.tsx";
import { withLocalTimes } from "../format.ts";
import type { ChangeForm } from "../service.ts";

export function undoForm(change: ChangeEntry, revision: number): ChangeForm {
  const facts = {
    Policy: change.policy,
    Key: change.key && <Key value={change.key} />,
    Change: withLocalTimes(change.summary),
    "Back to": change.undoSummary && withLocalTimes(change.undoSummary),
  };

  return {
    title: `Undo change #${change.revision}`,
    submitLabel: "Undo",
    content: <Facts of={facts} />,
    method: "POST",
    path: `changes/${encodeURIComponent(change.id)}/undo`,
    revision,
  };
}
