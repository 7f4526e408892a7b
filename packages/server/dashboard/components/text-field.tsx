// A labelled input that can show why its value was rejected.

import { createContext, type InputHTMLAttributes } from "preact";
import { useContext, useId, useLayoutEffect, useRef } from "preact/hooks";

/** The field of a form whose value the service has rejected. */
export interface FieldProblem {
  name: string;
  /** Returns the message for the field with this label. */
  describe: (label: string) => string;
}

export const FieldProblemContext = createContext<FieldProblem | undefined>(undefined);

type TextFieldProps = InputHTMLAttributes<HTMLInputElement> & {
  label: string;
  name: string;
  hint?: string;
  /** Why the value was rejected. In a dialog, it comes from FieldProblemContext instead. */
  message?: string | undefined;
};

/** With a message, the field unfolds and takes the focus. */
export function TextField({ label, hint, message: ownMessage, ...attributes }: TextFieldProps) {
  const problem = useContext(FieldProblemContext);
  const message = problem?.name === attributes.name ? problem.describe(label) : ownMessage;
  const messageId = useId();
  const input = useRef<HTMLInputElement>(null);

  useLayoutEffect(() => {
    if (message === undefined || input.current === null) return;
    unfold(input.current);
    input.current.focus();
  }, [message]);

  return (
    <div class="field">
      <label>
        {label}
        <input
          {...attributes}
          ref={input}
          aria-invalid={message !== undefined}
          aria-describedby={message && messageId}
          // The browser cannot point at an invalid field that is folded away, and would do nothing.
          onInvalid={({ currentTarget }) => unfold(currentTarget)}
        />
        {hint && <small>{hint}</small>}
      </label>
      {message && (
        <p id={messageId} role="alert">
          {message}
        </p>
      )}
    </div>
  );
}

function unfold(element: Element) {
  for (let parent = element.parentElement; parent !== null; parent = parent.parentElement) {
    if (parent instanceof HTMLDetailsElement) parent.open = true;
  }
}
