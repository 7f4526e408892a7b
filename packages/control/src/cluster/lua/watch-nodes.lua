-- Sets the flag that asks all nodes for reports, and returns 1 if it was set already. read-log.lua returns that flag.

-- A proxy that ignores hash tags routes a script by its first key. So KEYS[1] is the log's head, as in read-log.lua,
-- and both scripts find the flag on the same server.
local watchedKey = KEYS[2]
local ttlMs = ARGV[1]

local wasWatched = redis.call('EXISTS', watchedKey)
redis.call('SET', watchedKey, 1, 'PX', ttlMs)
return wasWatched
