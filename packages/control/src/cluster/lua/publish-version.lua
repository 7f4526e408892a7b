-- Records the heartbeat of one version of an application's policies, and stores the version if its JSON is not ''.
-- Returns 1 if the version is stored, else 0, and the dashboard's settings of the history, or ''.

-- The first three keys map the digest of a version to its JSON, its last heartbeat in seconds, and its latest start.
local publicationsKey, heartbeatsKey, startsKey, settingsKey = KEYS[1], KEYS[2], KEYS[3], KEYS[4]
local digest, ageMs, json = ARGV[1], ARGV[2], ARGV[3]
local keepSeconds, maxVersions = tonumber(ARGV[4]), tonumber(ARGV[5])

local time = redis.call('TIME')
local seconds, microseconds = time[1], time[2]

if json ~= '' then
  redis.call('HSET', publicationsKey, digest, json)
end
redis.call('ZADD', heartbeatsKey, seconds, digest)

local startMs = math.floor(seconds * 1000 + microseconds / 1000 - ageMs)
local latestStartMs = tonumber(redis.call('HGET', startsKey, digest)) or 0
if startMs > latestStartMs then
  redis.call('HSET', startsKey, digest, startMs)
end

-- A call adds at most one version, so it is enough to remove one.
local oldest = redis.call('ZRANGE', heartbeatsKey, 0, 0, 'WITHSCORES')
local oldestDigest, oldestHeartbeat = oldest[1], oldest[2]
if seconds - oldestHeartbeat > keepSeconds or redis.call('ZCARD', heartbeatsKey) > maxVersions then
  redis.call('HDEL', publicationsKey, oldestDigest)
  redis.call('ZREM', heartbeatsKey, oldestDigest)
  redis.call('HDEL', startsKey, oldestDigest)
end

for _, key in ipairs({ publicationsKey, heartbeatsKey, startsKey }) do
  redis.call('PEXPIRE', key, keepSeconds * 1000)
end
return { redis.call('HEXISTS', publicationsKey, digest), redis.call('MGET', settingsKey)[1] or '' }
