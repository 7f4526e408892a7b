/**
 * Caches the result of `compute` for each object, such as a policy. `extra` must not change the result. The cache is
 * weak, except for the last object: that is compared first, which is cheaper than a lookup.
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

/** Returns the value of a key in a map. If there is none, creates and stores it. */
export function getOrCreate<Key, Value>(
  values: { get(key: Key): Value | undefined; set(key: Key, value: Value): unknown },
  key: Key,
  create: (key: Key) => NoInfer<Value>,
): Value {
  const known = values.get(key);
  if (known !== undefined) return known;
  const value = create(key);
  values.set(key, value);
  return value;
}
