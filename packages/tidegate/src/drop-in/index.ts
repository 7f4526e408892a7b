// "tidegate/drop-in": stores for other rate limiters. An application keeps its limiter and shares the counts.

export { type BetterAuthStorage, betterAuthStorage } from "./better-auth.ts";
export { type ExpressRateLimitStore, expressRateLimitStore } from "./express-rate-limit.ts";
export { type FastifyRateLimitStore, fastifyRateLimitStore } from "./fastify-rate-limit.ts";
export { type NestThrottlerStorage, nestThrottlerStorage } from "./nest-throttler.ts";
export type { DropInOptions } from "./options.ts";
