// Helpers that start a server take the context of a test, and stop the server when that test ends. If all tests of a
// suite share the server, pass a suite's scope instead.

import { afterAll } from "vitest";

/** The part of a test's context that a helper needs for cleaning up. */
export interface Scope {
  onTestFinished(cleanUp: () => unknown): void;
}

/**
 * Returns a scope that ends with the suite or file in which it is created. As in a test, the last clean-up runs first.
 * @example
 * const scope = suiteScope();
 * beforeAll(async () => {
 *   service = await startService(scope);
 * });
 */
export function suiteScope(): Scope {
  const cleanUps = new AsyncDisposableStack();
  afterAll(() => cleanUps.disposeAsync());

  return {
    onTestFinished(cleanUp) {
      cleanUps.defer(async () => {
        await cleanUp();
      });
    },
  };
}
