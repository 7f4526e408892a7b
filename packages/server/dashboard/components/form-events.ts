// Reads the values of fields and forms from their DOM events.

/** Returns a listener that passes the value of its field. */
export function withValue(receive: (value: string) => void) {
  return (event: { currentTarget: HTMLInputElement | HTMLSelectElement }) =>
    receive(event.currentTarget.value);
}

/** Returns a listener that passes the fields of its form. */
export function withFields(receive: (fields: FormData) => void) {
  return (event: SubmitEvent & { currentTarget: HTMLFormElement }) => {
    event.preventDefault();
    receive(new FormData(event.currentTarget));
  };
}

/** Returns the trimmed text of a field that the form is known to have. */
export const readText = (fields: FormData, name: string) => String(fields.get(name)).trim();
