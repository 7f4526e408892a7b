-- Appends a message to the log of claims on Envoy's quotas, and returns a page of that log. See ClaimLog in
-- envoy-quota. The log is a sorted set, in which the position of a message is its time in microseconds.

local SortedSet = require('sorted-set')

local logKey = KEYS[1]
-- The message is '' if the caller only reads.
local message, after = ARGV[1], ARGV[2]
local retentionMs, maxEntries = ARGV[3], ARGV[4]

local _, failure = SortedSet.repair(logKey)
if failure then
  return failure
end

local time = redis.call('TIME')
local seconds, microseconds = time[1], time[2]
local nowUs = seconds * 1000000 + microseconds

-- A position beyond the end is from a log that Redis has lost, so the caller must read from the start.
local lastPosition = tonumber(redis.call('ZREVRANGE', logKey, 0, 0, 'WITHSCORES')[2] or 0)
if tonumber(after) > lastPosition then
  after = '0'
end

if message ~= '' then
  redis.call('ZADD', logKey, math.max(nowUs, lastPosition + 1), message)
  redis.call('PEXPIRE', logKey, retentionMs)
end
redis.call('ZREMRANGEBYSCORE', logKey, 0, nowUs - retentionMs * 1000)

local found = redis.call('ZRANGEBYSCORE', logKey, '(' .. after, '+inf', 'WITHSCORES', 'LIMIT', 0, maxEntries)
local page = {}
for i = 1, #found, 2 do
  local entry, position = found[i], tonumber(found[i + 1])
  local ageMs = math.max(0, nowUs - position) / 1000
  page[#page + 1] = { position, ageMs, entry }
end
return page
