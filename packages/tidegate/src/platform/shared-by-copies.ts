// A process may have several copies of the library: bundlers load several, and dev servers load new ones. Copies of the
// same protocol version share values through symbols in the global registry.

/**
 * Version of the objects that copies of the library in one process exchange: stores, compiled policies, and the values
 * of sharedByCopies(). Raise it if the shape of any of them changes.
 */
export const PROTOCOL_VERSION = 9;

/** Returns the same symbol in all copies of this version. */
export function sharedSymbol(name: string): symbol {
  return Symbol.for(`tidegate.${name}.${PROTOCOL_VERSION}`);
}

/** Returns the one value with this name that all copies of this version use. The first caller creates it. */
export function sharedByCopies<Value>(name: string, create: () => Value): Value {
  const global = globalThis as Record<symbol, unknown>;
  const key = sharedSymbol(name);
  global[key] ??= create();
  return global[key] as Value;
}
