// Entry point "tidegate/redis".

export { shareStore } from "../share-store.ts";
export type { RedisSend } from "./any-client.ts";
export type {
  IoredisLike,
  NodeRedisClusterLike,
  NodeRedisLike,
  NodeRedisSentinelLike,
  RedisClient,
  RedisCommands,
} from "./client.ts";
export type { HashTag } from "./key.ts";
export { connectRedis, type RedisStoreOptions, redisStore } from "./redis-store.ts";
export type { RedisTls } from "./redis-tls.ts";
export type { UpstashLike } from "./upstash.ts";
