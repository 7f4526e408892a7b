// Must fail to type-check with exactly the two errors that the test names. This proves that the declarations are not
// `any`.

import { createLimiter, tokenBucket } from "tidegate";

createLimiter({
  policies: { api: { limits: [tokenBucket({ capacity: "100", refill: "10/s" })] } },
});
createLimiter({});
