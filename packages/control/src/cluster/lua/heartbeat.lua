-- Records that a node is alive, and returns the names of all live nodes. A node's score is its last heartbeat.

local SortedSet = require('sorted-set')

local nodesKey = KEYS[1]
local name, ttlMs = ARGV[1], ARGV[2]

local _, failure = SortedSet.repair(nodesKey)
if failure then
  return failure
end

local nowMs = redis.call('TIME')[1] * 1000
redis.call('ZADD', nodesKey, nowMs, name)
redis.call('ZREMRANGEBYSCORE', nodesKey, 0, nowMs - ttlMs)
redis.call('PEXPIRE', nodesKey, ttlMs)
return redis.call('ZRANGE', nodesKey, 0, -1)
