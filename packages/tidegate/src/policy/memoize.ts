/**
 * Caches the result of `compute` for each object, such as a policy, as long as that object lives. Further arguments
 * must not change the result. The last object is compared first, which is cheaper than a look-up.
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
