import { createLimiter, memoryStore, slidingLog } from "tidegate";
import { redisStore } from "tidegate/redis";
import { sqliteStore } from "tidegate/sqlite";

function createStore({ REDIS_URL, LIMITS_DIRECTORY }) {
  if (REDIS_URL) return redisStore({ url: REDIS_URL });
  return LIMITS_DIRECTORY ? sqliteStore({ directory: LIMITS_DIRECTORY }) : memoryStore();
}

const hourly = (limit) => [slidingLog({ limit, window: "1h" })];

export const limiter = createLimiter({
  singleton: "shop",
  store: createStore(process.env),
  policies: {
    pages: { limits: [slidingLog({ limit: 1000, window: "5m" })] },
    api: { limits: hourly(3), plans: { pro: hourly(100) } },
    messages: { limits: hourly(2) },
  },
});

/** A real shop reads the plan of the signed-in customer from its database. */
export const planOf = () => process.env.PLAN;
