import { withRateLimit } from "tidegate/fetch";
import { building } from "$app/env";
import { limiter, planOf } from "../../../lib/server/limiter.js";

const limited = withRateLimit(() => Response.json({ price: 42 }), {
  limiter,
  policy: "api",
  plan: planOf,
  ip: (_request, event) => event.getClientAddress(),
  skip: () => building,
});

export const GET = (event) => limited(event.request, event);
