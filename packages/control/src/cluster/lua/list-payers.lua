-- Returns the names and scores of the payers, which heartbeat.lua describes.

-- A proxy that ignores hash tags routes a script by its first key. So KEYS[1] is the same as in heartbeat.lua.
local payersKey = KEYS[2]

return redis.call('ZRANGE', payersKey, 0, -1, 'WITHSCORES')
