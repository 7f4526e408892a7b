/**
 * Registers the node ARGV[1] for ARGV[2] milliseconds (0 removes it) with the roster ARGV[3]. Returns RosterCounts.
 *
 * One sorted set holds both. Roster number n is a member "=roster" with the score -n. Its nodes have the score
 * n × SPAN + their end in milliseconds. So the number of commands grows with neither the nodes nor their policies.
 */
export const ANNOUNCE = `
local SPAN = 2 ^ 43
local time = redis.call('TIME')
local now = time[1] * 1000 + math.floor(time[2] / 1000)
local function score(n, ms) return string.format('%.0f', n * SPAN + ms) end
local rosters, own = {}, nil
local stored = redis.call('ZRANGEBYSCORE', KEYS[1], '-inf', -1)
for _, roster in ipairs(stored) do
  local n = -tonumber(redis.call('ZSCORE', KEYS[1], roster))
  rosters[n] = roster
  if roster == '=' .. ARGV[3] then own = n end
end
if ARGV[2] == '0' then
  redis.call('ZREM', KEYS[1], ARGV[1])
else
  own = own or #rosters + 1
  rosters[own] = '=' .. ARGV[3]
  redis.call('ZADD', KEYS[1], -own, rosters[own], score(own, now + ARGV[2]), ARGV[1])
  redis.call('PEXPIRE', KEYS[1], ARGV[2])
end
local counts = {}
for n, roster in pairs(rosters) do
  redis.call('ZREMRANGEBYSCORE', KEYS[1], score(n, 0), score(n, now))
  local nodes = redis.call('ZCOUNT', KEYS[1], score(n, 0), score(n + 1, 0))
  if nodes == 0 then
    redis.call('ZREM', KEYS[1], roster)
  else
    counts[#counts + 1] = {string.sub(roster, 2), nodes}
  end
end
return counts`;
