-- The levels of keys whose policies have thresholds. Twin of levelsOf() in memory/key-steps.ts.
--
-- The level of a limit is its units in use, without those that open reservations hold. The client compares the levels
-- before and after a command, to find the thresholds that it has crossed. They follow the answer to the command:
--
--   "!" | the level of each limit of each such key before | the same after

local Holds = require('holds')
local KeyState = require('key-state')
local Keys = require('keys')
local Policies = require('policies')
local Reply = require('reply')
local WindowCount = require('window-count')

local Levels = {}

local function levelOf(key, limit, state)
  -- Units that were held in an earlier window are no longer in this one's count.
  local since = limit.algorithm.hasPeriods and state[WindowCount.START] or 0
  return math.max(limit.algorithm.consumed(limit, state) - Holds.heldUnits(key, since), 0)
end

-- Returns the levels of a command's keys in one list; nil if none of them has thresholds.
function Levels.ofParts(parts)
  local levels = nil
  for _, part in ipairs(parts) do
    if Policies.byKey[part.position].hasThresholds then
      local key = Keys.forPeek(part.position)
      KeyState.peek(key, 0) -- advances it to now

      levels = levels or {}
      for index, limit in ipairs(key.limits) do
        levels[#levels + 1] = levelOf(key, limit, key.states[index])
      end
    end
  end
  return levels
end

function Levels.push(before, after)
  Reply.push('!')
  for _, level in ipairs(before) do
    Reply.push(level)
  end
  for _, level in ipairs(after) do
    Reply.push(level)
  end
end

return Levels
