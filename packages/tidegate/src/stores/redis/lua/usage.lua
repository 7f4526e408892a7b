-- The command that reads the usage of a key. It changes nothing. Its answer is:
--
--   optional prefix | status | answer for the key | number of holds | each hold | each limit's wait for one unit
--   | number of former windows | each former window
--
-- A hold is the start of a period, and the units of that period that open reservations hold. A former window is the
-- count of an earlier limit with `keepPrevious`: "!<id> <rule>", and the numbers of its state.

local Answers = require('answers')
local Call = require('call')
local Counts = require('counts')
local Holds = require('holds')
local KeyState = require('key-state')
local Keys = require('keys')
local Metadata = require('metadata')
local Numbers = require('numbers')
local Reply = require('reply')

local Usage = {}

local function pushHolds(key)
  local holds = Holds.list(key)
  Reply.push(#holds)
  for _, hold in ipairs(holds) do
    Reply.push(hold.periodStart)
    Reply.push(hold.units)
  end
end

local function pushWaitsForOneUnit(key)
  local delay = KeyState.peek(key, 1)
  local waits = delay and delay.waits or {}
  for index = 1, #key.limits do
    -- A limit of 0 has no next unit to wait for.
    local waitUs = waits[index] or 0
    Reply.push(waitUs == Numbers.NEVER and 0 or waitUs)
  end
end

local function pushFormerWindows(key)
  local counts = key.unconverted or key.metadata.inactiveUntil > 0 and Metadata.loadInactive(key) or {}

  Reply.push(0)
  local numberAt = Reply.length
  for _, count in ipairs(counts) do
    if count.limit.keepsPrevious and Counts.endOf(count) > Call.now then
      Reply.addOneAt(numberAt)
      Reply.push('!' .. count.limit.id .. ' ' .. count.limit.rule)
      for _, number in ipairs(count.state) do
        Reply.push(number)
      end
    end
  end
end

function Usage.run(parts)
  local position = parts[1].position
  local key = Keys.forPeek(position)

  Answers.pushPrefix(key, 0, key.metadata.choice)

  Reply.push(Reply.DONE)
  Answers.pushStates(parts)
  pushHolds(Keys.forPeek(position))
  pushWaitsForOneUnit(Keys.forPeek(position))
  pushFormerWindows(key)
end

return Usage
