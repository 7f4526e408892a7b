import { withRateLimit } from "tidegate/next";
import { limiter, planOf } from "../../../limiter.js";

export const GET = withRateLimit(() => Response.json({ price: 42 }), {
  limiter,
  policy: "api",
  plan: planOf,
  trustProxy: 1,
});
