import { beforeAll, vi } from "vitest";

/** Bounds how many concurrent tests run at once, in the suite or file that calls it. */
export function runAtMost(maxConcurrency: number): void {
  beforeAll(() => {
    vi.setConfig({ maxConcurrency });
    return () => vi.resetConfig();
  });
}
