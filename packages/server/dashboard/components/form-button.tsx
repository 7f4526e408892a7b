// A button that opens a form in the dialog.

import type { ComponentChildren } from "preact";
import { type ChangeForm, useService } from "../service.ts";

export function FormButton({ form, children }: { form: ChangeForm; children: ComponentChildren }) {
  const { openForm } = useService();

  return (
    <button type="button" onClick={() => openForm(form)}>
      {children}
    </button>
  );
}
