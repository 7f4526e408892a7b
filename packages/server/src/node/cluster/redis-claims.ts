// The log of claims on Envoy's quotas, for nodes that share a Redis.

import type { ThroughRedis } from "tidegate-control/redis";
import { type ClaimLog, PAGE_ENTRIES, RETENTION_MS } from "tidegate-envoy-quota";

/** The log is a sorted set. The position of an entry is its time in microseconds. */
const CLAIMS = `
local time = redis.call('TIME')
local now = time[1] * 1000000 + time[2]
local last = tonumber(redis.call('ZREVRANGE', KEYS[1], 0, 0, 'WITHSCORES')[2] or 0)
local after = tonumber(ARGV[2]) > last and '0' or ARGV[2]
if ARGV[1] ~= '' then
  redis.call('ZADD', KEYS[1], math.max(now, last + 1), ARGV[1])
  redis.call('PEXPIRE', KEYS[1], ${RETENTION_MS})
end
redis.call('ZREMRANGEBYSCORE', KEYS[1], 0, now - ${RETENTION_MS} * 1000)
local found = redis.call('ZRANGEBYSCORE', KEYS[1], '(' .. after, '+inf', 'WITHSCORES', 'LIMIT', 0, ${PAGE_ENTRIES})
local page = {}
for i = 1, #found, 2 do
  local position = tonumber(found[i + 1])
  page[#page + 1] = { position, math.max(0, now - position) / 1000, found[i] }
end
return page`;

export function redisClaims(redis: ThroughRedis): ClaimLog {
  return (text, after) => redis.onSortedSet("claims", CLAIMS, [text, after]);
}
