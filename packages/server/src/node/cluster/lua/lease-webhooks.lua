-- Updates the waiting webhooks of a node, and takes over those that no node holds. They are in a sorted set, in which
-- the score of a message is the end of its lease, in milliseconds. See webhook/save-in-redis.ts.

local SortedSet = require('sorted-set')

local setKey = KEYS[1]
local leaseMs, keepMs, maxTaken = tonumber(ARGV[1]), ARGV[2], ARGV[3]
-- The messages that the node holds come first, and then those that it has finished.
local FIRST_MESSAGE = 5
local firstFinished = FIRST_MESSAGE + tonumber(ARGV[4])

local _, failure = SortedSet.repair(setKey)
if failure then
  return failure
end

local time = redis.call('TIME')
local nowMs = time[1] * 1000 + math.floor(time[2] / 1000)

for index = firstFinished, #ARGV do
  redis.call('ZREM', setKey, ARGV[index])
end
for index = FIRST_MESSAGE, firstFinished - 1 do
  redis.call('ZADD', setKey, nowMs + leaseMs, ARGV[index])
end

local taken = redis.call('ZRANGEBYSCORE', setKey, 0, nowMs, 'LIMIT', 0, maxTaken)
for _, message in ipairs(taken) do
  redis.call('ZADD', setKey, nowMs + leaseMs, message)
end

redis.call('PEXPIRE', setKey, keepMs)
return taken
