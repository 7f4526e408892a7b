-- Updates the record of possible losses: a sorted set, in which the score of an entry is its time in milliseconds.
-- cluster.ts describes the fields of `news`.

local SortedSet = require('sorted-set')

local Losses = {}

-- Only processes that crash in a loop for weeks reach this number. The oldest entries then go, and exports
-- name the whole time up to them instead.
local MAX_ENTRIES = 10000

function Losses.update(lossesKey, keptSinceKey, news, nowMs)
  local size = SortedSet.repair(lossesKey)
  if redis.call('PEXPIRE', keptSinceKey, news.keepMs) == 0 then
    -- Entries without this key are from Tidegate 0.3, which has kept periods too.
    redis.call('SET', keptSinceKey, size ~= 0 and 0 or news.keptSinceMs or nowMs, 'PX', news.keepMs)
  end

  for _, entry in ipairs(news.added) do
    redis.call('ZADD', lossesKey, entry.atMs or nowMs, entry.text)
  end
  for _, text in ipairs(news.removed) do
    redis.call('ZREM', lossesKey, text)
  end

  local beyondBound = redis.call('ZRANGE', lossesKey, -1 - MAX_ENTRIES, -1 - MAX_ENTRIES, 'WITHSCORES')
  local trimmedMs = tonumber(beyondBound[2] or 0)
  if trimmedMs > 0 and trimmedMs >= (tonumber(redis.call('MGET', keptSinceKey)[1]) or 0) then
    redis.call('SET', keptSinceKey, trimmedMs + 1, 'PX', news.keepMs)
  end
  redis.call('ZREMRANGEBYSCORE', lossesKey, 0, math.max(nowMs - news.keepMs, trimmedMs))
  redis.call('PEXPIRE', lossesKey, news.keepMs)
end

return Losses
