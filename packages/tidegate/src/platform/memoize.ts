/**
 * Caches the result of `compute` for each object, such as a policy. `extra` is only passed on, and must not change the
 * result. The cache lets its objects be collected, except for the last one: most calls repeat that, and comparing it is
 * cheaper than a lookup.
 */
export function memoize<Key extends object, Value, Extra = void>(
  compute: (key: Key, extra: Extra) => Value,
): (key: Key, extra: Extra) => Value {
  const values = new WeakMap<Key, Value>();
  let lastKey: Key | undefined;
  let lastValue: Value;

  return (key, extra) => {
    if (key === lastKey) return lastValue;

    let value = values.get(key);
    if (value === undefined) {
      value = compute(key, extra);
      values.set(key, value);
    }
    lastKey = key;
    lastValue = value;
    return value;
  };
}
