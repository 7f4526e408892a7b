// For the limiter, a field that is undefined equals one that is absent. For assert.deepEqual it does not.

/** Returns a copy of plain data without the fields that are undefined. */
export function withoutUndefined<T>(value: T): T {
  if (Array.isArray(value)) return value.map(withoutUndefined) as T;
  if (typeof value !== "object" || value === null) return value;
  const fields = Object.entries(value).filter(([, one]) => one !== undefined);
  return Object.fromEntries(fields.map(([name, one]) => [name, withoutUndefined(one)])) as T;
}
