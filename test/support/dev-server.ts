import type { Scope } from "./suite-scope.ts";

/** Lets this process count as a dev server, which applies edits to a singleton, until the test ends. */
export function asDevServer(t: Scope): void {
  const before = process.env.NODE_ENV ?? "";
  process.env.NODE_ENV = "development";
  t.onTestFinished(() => {
    process.env.NODE_ENV = before;
  });
}
