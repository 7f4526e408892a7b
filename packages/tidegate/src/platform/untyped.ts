// Inspects values of an unknown type, such as the options of a JavaScript caller or a thrown error. They may be null or
// a primitive, on which the operator `in` and destructuring would throw.

/** Whether the value can have fields of its own. That includes functions and arrays. */
export function isObjectLike(value: unknown): value is object {
  return (typeof value === "object" && value !== null) || typeof value === "function";
}

/** Whether the value has this field, of its own or inherited. */
export function hasField(value: unknown, field: PropertyKey): boolean {
  return isObjectLike(value) && field in value;
}

/** Returns the value, so that its fields can be read. Null, undefined and other primitives have none. */
export function asRecord(value: unknown): Readonly<Record<PropertyKey, unknown>> {
  return isObjectLike(value) ? (value as Record<PropertyKey, unknown>) : {};
}
