// The buttons that end a denial: Unblock and Reset. Neither is highlighted, because the key may be an attacker's.

import type { Explanation } from "../../src/node/reports/explanation-resources.ts";
import { FormButton } from "../components/form-button.tsx";
import { useService } from "../service.ts";
import { resetForm, unblockForm } from "./key-forms.tsx";

export function ReleaseButtons({ explanation }: { explanation: Explanation }) {
  const { mayChange, mayReset } = useService().status;
  const { policy, override, allowed, blocked } = explanation;

  // A block in an application's code can only be removed there.
  const isPermitted = override?.blocked
    ? (override.origin !== undefined || !override.code) && mayChange.includes(policy)
    : mayReset.includes(policy);
  if (!isPermitted) return undefined;

  // The decision is unknown if only an application has the counts. That application may have a block too.
  const mayBeBlocked = blocked || allowed === undefined;

  return (
    <>
      {mayBeBlocked && <FormButton form={unblockForm(explanation)}>Unblock</FormButton>}
      {!override?.blocked && <FormButton form={resetForm(explanation)}>Reset</FormButton>}
    </>
  );
}
