-- Returns since when periods have been kept, and the entries of modules/losses.lua from a time on, with their scores.

-- A proxy that ignores hash tags routes a script by its first key. So KEYS[1] is the same as in heartbeat.lua.
local lossesKey, keptSinceKey = KEYS[2], KEYS[3]

return {
  redis.call('MGET', keptSinceKey)[1] or '',
  redis.call('ZRANGEBYSCORE', lossesKey, ARGV[1], '+inf', 'WITHSCORES'),
}
