/**
 * Returns the one value with this name that all copies of the library in a process use. Bundlers load several copies,
 * and dev servers load new ones. If the shape of a value changes, so must its name.
 */
export function sharedByCopies<Value>(name: string, create: () => Value): Value {
  const global = globalThis as Record<symbol, unknown>;
  const key = Symbol.for(`tidegate.${name}`);
  global[key] ??= create();
  return global[key] as Value;
}
