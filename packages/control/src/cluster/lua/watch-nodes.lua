-- Sets the flag that asks all nodes for reports, and returns 1 if it was set already. read-log.lua returns that flag.

local watchedKey = KEYS[1]
local ttlMs = ARGV[1]

local wasWatched = redis.call('EXISTS', watchedKey)
redis.call('SET', watchedKey, 1, 'PX', ttlMs)
return wasWatched
