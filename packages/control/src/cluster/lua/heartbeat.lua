-- Records that a node is alive, and returns the names of all live nodes. A node's score is its last heartbeat.
--
-- A node that saves the units of an outage also enters the set of payers. Its score there is the time up to which Redis
-- has all its units. That entry outlasts the node's silence.

local SortedSet = require('sorted-set')

local nodesKey, payersKey = KEYS[1], KEYS[2]
local name, ttlMs = ARGV[1], ARGV[2]
-- Only a payer passes these. `owesSinceMs` is nil if it owes nothing.
local payerTtlMs, owesSinceMs = ARGV[3], tonumber(ARGV[4] or '')

local _, failure = SortedSet.repair(nodesKey)
if failure then
  return failure
end

local nowMs = redis.call('TIME')[1] * 1000
redis.call('ZADD', nodesKey, nowMs, name)
redis.call('ZREMRANGEBYSCORE', nodesKey, 0, nowMs - ttlMs)
redis.call('PEXPIRE', nodesKey, ttlMs)

if payerTtlMs then
  SortedSet.repair(payersKey)
  local isNew = redis.call('ZADD', payersKey, math.min(nowMs, owesSinceMs or nowMs), name) == 1
  if isNew then
    redis.call('ZREMRANGEBYSCORE', payersKey, 0, nowMs - payerTtlMs)
  end
  redis.call('PEXPIRE', payersKey, payerTtlMs)
end
return redis.call('ZRANGE', nodesKey, 0, -1)
