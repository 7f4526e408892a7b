// Must fail to type-check with exactly the errors that the test names. This proves that the declarations are not
// `any`.

import { createLimiter, tokenBucket } from "tidegate";
import type { TrafficOptions } from "tidegate-simulator";

createLimiter({
  policies: { api: { limits: [tokenBucket({ capacity: "100", refill: "10/s" })] } },
});
createLimiter({});
export const stream: TrafficOptions = { rate: "fast" };
