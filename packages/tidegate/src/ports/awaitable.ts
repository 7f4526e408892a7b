// A store in memory answers at once, and one on a server answers later. These types let one caller serve both, without
// the cost of a promise for each check in memory.

/** A minimal promise that `await` accepts. Call `then` once, in the same tick. */
export interface Thenable<T> {
  then(resolve: (answer: T) => void, reject: (error: unknown) => void): void;
}

/** A value, or the promise of it if a server must be asked. */
export type Awaitable<Value> = Value | Thenable<Value>;

/** Applies `next` to a value: at once if it is there, and otherwise when it arrives. */
export function andThen<Value extends object, Next>(
  value: Awaitable<Value>,
  next: (value: Value) => Next,
): Next | Promise<Next> {
  // Not `instanceof Promise`, which would take a fifth of the time of a check in memory.
  return "then" in value ? Promise.resolve(value).then(next) : next(value);
}

/** Like Promise.all(), but without a promise if all values are there. */
export function awaitAll<Value extends object>(values: Awaitable<Value>[]): Awaitable<Value[]> {
  const isPending = values.some((value) => "then" in value);
  return isPending ? (Promise.all(values) as Promise<Value[]>) : (values as Value[]);
}
