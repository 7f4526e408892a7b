-- Deletes a damaged log, unless its digest shows that another node has written to it meanwhile.

local LogHead = require('log-head')
local SortedSet = require('sorted-set')

local headKey, changesKey = KEYS[1], KEYS[2]
local damagedDigest = tonumber(ARGV[1])

local size, failure = SortedSet.repair(changesKey)
if failure then
  return failure
end

local head = LogHead.read(headKey, size)
if head.digest == damagedDigest then
  redis.call('DEL', headKey, changesKey)
end
return 1
