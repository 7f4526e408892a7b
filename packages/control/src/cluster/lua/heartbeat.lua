-- Records that a node is alive, or that it leaves, and returns the names of all live nodes. A node's score is its last
-- heartbeat. A node of the service also brings its news for the record of possible losses.

local Losses = require('losses')
local SortedSet = require('sorted-set')

local nodesKey, lossesKey, keptSinceKey = KEYS[1], KEYS[2], KEYS[3]
local name, ttlMs, isLeaving, news = ARGV[1], ARGV[2], ARGV[3] == 'true', ARGV[4]

local _, failure = SortedSet.repair(nodesKey)
if failure then
  return failure
end

local nowMs = redis.call('TIME')[1] * 1000
redis.call('ZADD', nodesKey, isLeaving and 0 or nowMs, name)
redis.call('ZREMRANGEBYSCORE', nodesKey, 0, nowMs - ttlMs)
redis.call('PEXPIRE', nodesKey, ttlMs)

if news then
  Losses.update(lossesKey, keptSinceKey, cjson.decode(news), nowMs)
end
return redis.call('ZRANGE', nodesKey, 0, -1)
