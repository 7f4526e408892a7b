// The factor on every timeout of a call to a store. It is 1, except in Tidegate's own tests and benchmarks: on a busy
// machine a real store may answer late, and the failure policy would then decide in its place. It is no public option.

import { sharedByCopies } from "./shared-by-copies.ts";

/** All copies of the library share it, so it also reaches a packed or bundled one. */
export const timeoutScale = /* @__PURE__ */ sharedByCopies("timeoutScale", () => ({ factor: 1 }));

/** Returns how long a timeout lasts in this process. Call it when the wait begins, because the factor may change. */
export function scaleTimeout(timeoutMs: number): number {
  return timeoutScale.factor * timeoutMs;
}
