-- Adds changes to the log and removes others. Returns 1, or 0 if the log is not the one that the caller has read.

local LogHead = require('log-head')
local SortedSet = require('sorted-set')

local headKey, changesKey = KEYS[1], KEYS[2]
-- If `expectedDigest` is '', the write is unconditional, and the other three arguments of this line are ignored.
local expectedDigest, secret, compactedAt, lastAt = ARGV[1], ARGV[2], ARGV[3], ARGV[4]
local secretAtLastRead, digestRange = ARGV[5], tonumber(ARGV[6])
-- Each entry of these lists is a pair: the weight of a change in the digest, and its JSON.
local toAdd, toRemove = cjson.decode(ARGV[7]), cjson.decode(ARGV[8])

local size, failure = SortedSet.repair(changesKey)
if failure then
  return failure
end
local head = LogHead.read(headKey, size)

-- The connection may lead to another Redis by now.
if head.secret ~= secretAtLastRead then
  return 0
end

local time = redis.call('TIME')
if head.createdMs == '' then
  local seconds, microseconds = time[1], time[2]
  head.createdMs = string.format('%.0f', seconds * 1000 + math.floor(microseconds / 1000))
end

if expectedDigest ~= '' then
  if head.digest ~= tonumber(expectedDigest) then
    return 0
  end
  head.secret = secret
  -- The times are in ISO 8601, so they compare as strings. They never go back.
  if compactedAt > head.compactedAt then
    head.compactedAt = compactedAt
  end
  if lastAt > head.lastAt then
    head.lastAt = lastAt
  end
end

if head.isLost then
  redis.call('DEL', changesKey)
  head.digest = 0
end

-- ZADD and ZREM return 0 if they change nothing, so a repeated write leaves the digest as it is.
for _, entry in ipairs(toAdd) do
  local weight, change = entry[1], entry[2]
  head.position = head.position + 1
  local added = redis.call('ZADD', changesKey, 'NX', head.position, change)
  head.digest = (head.digest + weight * added) % digestRange
end
for _, entry in ipairs(toRemove) do
  local weight, change = entry[1], entry[2]
  local removed = redis.call('ZREM', changesKey, change)
  head.digest = (head.digest - weight * removed) % digestRange
end

local newSize = redis.call('ZCARD', changesKey)
LogHead.write(headKey, head, newSize)
return 1
