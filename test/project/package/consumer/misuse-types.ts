// Must fail to type-check with exactly the errors that the test names. This proves that the declarations are not
// `any`.

import { createLimiter, tokenBucket } from "tidegate";
import type { Configuration } from "tidegate-server";

createLimiter({
  policies: { api: { limits: [tokenBucket({ capacity: "100", refill: "10/s" })] } },
});
createLimiter({});
export const host: Configuration["host"] = 127;
