// Entry point "tidegate/redis".

export type { RedisSend } from "./any-client.ts";
export type {
  IoredisLike,
  NodeRedisClusterLike,
  NodeRedisLike,
  NodeRedisSentinelLike,
  RedisClient,
} from "./client.ts";
export type { HashTag } from "./key.ts";
export { type RedisStoreOptions, redisStore } from "./redis-store.ts";
export type { RedisTls } from "./redis-tls.ts";
export type { UpstashLike } from "./upstash.ts";
