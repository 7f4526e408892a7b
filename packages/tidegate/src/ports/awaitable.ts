// Answers that memory gives at once, and a server later.

/** A minimal promise that `await` accepts. Call `then` once, in the same tick. */
export interface Thenable<T> {
  then(resolve: (answer: T) => void, reject: (error: unknown) => void): void;
}

/** A value, or the promise of it if a server must be asked. */
export type Awaitable<Value> = Value | Thenable<Value>;

/** Applies `next` at once if the value is there. */
export function andThen<Value extends object, Next>(
  value: Awaitable<Value>,
  next: (value: Value) => Next,
): Next | Promise<Next> {
  // `instanceof Promise` takes a fifth of the time of a check in memory.
  return "then" in value ? Promise.resolve(value).then(next) : next(value);
}
