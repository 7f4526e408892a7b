/** A change of limits was not stored, and a later attempt may succeed. Its author receives the message. */
export class NotStoredError extends Error {
  readonly kind: "not-stored" | "overloaded";

  constructor(kind: NotStoredError["kind"], message: string) {
    super(message);
    this.kind = kind;
  }
}
