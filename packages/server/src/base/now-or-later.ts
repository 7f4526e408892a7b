// A result that needs a promise only if it must wait, as for a shared store.

export type NowOrLater<Value> = Value | Promise<Value>;

/** Calls `next` with the value: at once, unless it is a promise. */
export function andThen<Value, Next>(
  value: NowOrLater<Value>,
  next: (value: Value) => NowOrLater<Next>,
): NowOrLater<Next> {
  return value instanceof Promise ? value.then(next) : next(value);
}
