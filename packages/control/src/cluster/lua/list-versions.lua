-- Returns the time in seconds, the versions that publish-version.lua has recorded, and the settings of the history.

-- The keys are those of publish-version.lua.
local heartbeatsKey, startsKey, settingsKey = KEYS[2], KEYS[3], KEYS[4]

local heartbeats = redis.call('ZRANGE', heartbeatsKey, 0, -1, 'WITHSCORES')
local versions = {}
for i = 1, #heartbeats, 2 do
  local digest, heartbeatSeconds = heartbeats[i], tonumber(heartbeats[i + 1])
  local startMs = tonumber(redis.call('HGET', startsKey, digest)) or 0
  versions[#versions + 1] = { digest, heartbeatSeconds, startMs }
end

local nowSeconds = tonumber(redis.call('TIME')[1])
-- Settings that are not a JSON object count as missing, so that the dashboard replaces them.
local settings = string.match(redis.call('MGET', settingsKey)[1] or '', '^{.*}$') or ''
return { nowSeconds, versions, settings }
