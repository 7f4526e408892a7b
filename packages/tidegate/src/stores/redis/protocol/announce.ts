// The script by which the nodes that share a Redis count each other. Each node announces itself regularly with its
// roster, a string that lists its policies, and gets the number of live nodes for each roster.
//
// One sorted set holds the rosters and the nodes, so that the number of commands grows with neither the nodes nor their
// policies. Each roster has a number from 1 on, and its nodes have a range of scores to themselves:
//
//   member          score
//   "=" + roster    -number
//   id of a node    number × SPAN + the instant at which its announcement ends, in milliseconds
//
// SPAN is 2^43 ms, which covers all instants until the year 2248. Scores are then exact for 1,023 rosters.
//
// The script is sent as text with each announcement, so it has no comments. It stands here in four consecutive pieces,
// which share their variables, so that each piece can have a comment.

/** Arguments: the id of the node, how many milliseconds its announcement lasts (0 removes it), and its roster. */
const READ_ARGUMENTS = `
local time = redis.call('TIME')
local nowMs = time[1] * 1000 + math.floor(time[2] / 1000)
local key, node, ttlMs, ownRoster = KEYS[1], ARGV[1], ARGV[2], '=' .. ARGV[3]

local SPAN = 2 ^ 43
local function scoreOf(number, endMs)
  return string.format('%.0f', number * SPAN + endMs)
end
`;

const READ_ROSTERS = `
local rosters, ownNumber = {}, nil
for _, roster in ipairs(redis.call('ZRANGEBYSCORE', key, '-inf', -1)) do
  local number = -tonumber(redis.call('ZSCORE', key, roster))
  rosters[number] = roster
  if roster == ownRoster then
    ownNumber = number
  end
end
`;

/** A new roster gets a free number. If the numbers have gaps, Lua's `#` still returns one that precedes a free one. */
const ADD_OR_REMOVE_NODE = `
if ttlMs == '0' then
  redis.call('ZREM', key, node)
else
  ownNumber = ownNumber or #rosters + 1
  rosters[ownNumber] = ownRoster
  redis.call('ZADD', key, -ownNumber, ownRoster, scoreOf(ownNumber, nowMs + ttlMs), node)
  redis.call('PEXPIRE', key, ttlMs)
end
`;

/** Also removes the nodes whose announcements have ended, and the rosters that have no node left. */
const COUNT_NODES = `
local counts = {}
for number, roster in pairs(rosters) do
  redis.call('ZREMRANGEBYSCORE', key, scoreOf(number, 0), scoreOf(number, nowMs))
  local nodes = redis.call('ZCOUNT', key, scoreOf(number, 0), scoreOf(number + 1, 0))
  if nodes == 0 then
    redis.call('ZREM', key, roster)
  else
    counts[#counts + 1] = { string.sub(roster, 2), nodes }
  end
end
return counts`;

/** Returns RosterCounts: pairs of a roster and its number of nodes. */
export const ANNOUNCE = `${READ_ARGUMENTS}${READ_ROSTERS}${ADD_OR_REMOVE_NODE}${COUNT_NODES}`;
