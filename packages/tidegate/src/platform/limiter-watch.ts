// Lets Tidegate's own tests see each limiter and client that is created, so that they can find those left open. In an
// application nothing listens, and nothing is kept. It is no public API.

import { sharedByCopies } from "./shared-by-copies.ts";

interface LimiterWatch {
  /** @param options those of createLimiter() or createClient(). */
  onCreate?: (limiter: object, options: object) => void;
}

/** All copies of the library share it, so it also reaches a packed or bundled one. */
export const limiterWatch = /* @__PURE__ */ sharedByCopies("limiters", (): LimiterWatch => ({}));
