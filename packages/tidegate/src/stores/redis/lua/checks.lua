-- Runs the checks of plain limits that the first stage has left: those of a key with a block, held units, another
-- choice or changed limits, and those of all keys after it. plain-checks.lua describes their costs and their answers.

local Answers = require('answers')
local Call = require('call')
local Holds = require('holds')
local KeyState = require('key-state')
local Keys = require('keys')
local Levels = require('levels')
local Reply = require('reply')
local TokenBucket = require('token-bucket/arithmetic')

local Checks = {}

-- Appends the state of each limit in the short form. Its first number is relative to now and doubled, which leaves the
-- lowest bit free: that of the first limit tells whether the cost was taken.
local function pushShortStates(key, isTaken, waits)
  for index, limit in ipairs(key.limits) do
    local state = KeyState.summarize(key, index)
    local takenBit = isTaken and index == 1 and 1 or 0
    Reply.push(2 * (state[1] - Call.now) + takenBit)

    if not TokenBucket.hasNoFractions(limit) then
      for number = 2, #state do
        Reply.push(state[number])
      end
    end
    if limit.hasSpans then
      Reply.pushWait(waits and waits[index] or 0)
    end
  end
end

-- A cost of 0 changes nothing, and one below 0 only peeks.
local function checkOnce(position, cost)
  local key = cost > 0 and Keys.forChange(position) or Keys.forPeek(position)
  local watchedParts = key.policy.hasThresholds and { { position = position } }
  local levelsBefore = watchedParts and Levels.ofParts(watchedParts)

  local delay = KeyState.peek(key, cost < 0 and -1 - cost or cost)
  local isTaken = cost >= 0 and not KeyState.denies(delay)
  local heldUnits = not isTaken and key.ledger and Holds.heldUnits(key) or 0
  Answers.pushPrefix(key, heldUnits, '')

  if isTaken then
    KeyState.take(key, cost)
  else
    KeyState.recordDenied(key, cost)
  end
  pushShortStates(key, isTaken, delay and delay.waits)

  if levelsBefore then
    Levels.push(levelsBefore, Levels.ofParts(watchedParts))
  end
end

-- Runs the checks of the key at a position in KEYS. `costs` is a list, a number, true for 1, or nil for no checks.
function Checks.run(position, costs)
  if type(costs) == 'table' then
    for _, cost in ipairs(costs) do
      checkOnce(position, cost)
    end
  elseif costs then
    checkOnce(position, costs == true and 1 or costs)
  end
end

return Checks
