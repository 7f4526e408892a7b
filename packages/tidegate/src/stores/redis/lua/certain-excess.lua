-- Decides whether a denial may start a block. Twin of memory/certain-excess.ts.
--
-- A denial that rests on a guess must not, because the caller may be within its limit. There are two such guesses: the
-- estimates that open reservations hold, and the oldest units of a sliding window, which may have left already. But a
-- flood must still be blocked, and these guesses may deny all of it. So such denials are added to a tally, and the
-- excess is certain once the tally alone is above the limit. tallies.lua stores them.
--
-- Example: under a limit of 100, a reservation holds 100 units that it may never use. The first 100 requests that it
-- keeps out within one second are only denied. The next one starts a block.

local Call = require('call')
local Holds = require('holds')
local SlidingWindow = require('sliding-window/arithmetic')
local Tallies = require('tallies')
local TokenBucket = require('token-bucket/arithmetic')
local WindowCount = require('window-count')

local CertainExcess = {}

-- The kinds of tally, by their stored names.
local DENIED_BY_HOLDS = 'held'
local UNITS_ASKED_FOR = 'sent'

-- The addition for a denial that rests on no guess.
local NO_GUESS = nil

-- Each limit has a tally for each kind of guess, such as "held0". Limits count from 0 there, as in the twin.
local function tallyName(kind, limitIndex)
  return kind .. (limitIndex - 1)
end

-- If the denial by a limit rests on a guess, returns what to add to its tally, for Tallies.add(); otherwise NO_GUESS.
local function additionFor(key, index, cost)
  local limit, state = key.limits[index], key.states[index]

  -- The permits in use and the slots of a queue are no estimates.
  if limit.kind == 'concurrency' or TokenBucket.isLeaky(limit) then
    return NO_GUESS
  end

  -- The first guess: the cost would fit without the units that reservations hold.
  local held = Holds.heldUnits(key, limit.algorithm.hasPeriods and state[WindowCount.START])
  if held > 0 and limit.algorithm.consumed(limit, state) - held + cost <= limit.capacity then
    -- The denied cost may be an estimate too, so this tally counts requests.
    return { name = tallyName(DENIED_BY_HOLDS, index), windowUs = Holds.RETRY_US, minTotal = 0, amount = 1 }
  end

  -- The second guess: the cost would fit without a span that has begun to leave.
  if limit.kind ~= 'sliding-window' then
    return NO_GUESS
  end
  local certainUnits = SlidingWindow.unitsAfter(state, Call.now - limit.windowUs)
  if math.max(certainUnits - held, 0) + cost > limit.capacity then
    return NO_GUESS
  end

  local windowStart = Call.now - Call.now % limit.windowUs
  local spent = math.max(SlidingWindow.unitsAfter(state, windowStart - 1) - held, 0)

  -- This tally counts the units that the caller has asked for. An allowed request may be the retry of a denied one, so
  -- the spent units are not added to it. It is only raised to them if it is lower.
  return { name = tallyName(UNITS_ASKED_FOR, index), windowUs = limit.windowUs, minTotal = spent, amount = cost }
end

-- Tallies a denied cost, and returns whether it has certainly exceeded a limit. `waits` has the waits above 0 by limit.
function CertainExcess.recordDenial(key, cost, waits)
  local isCertain = false
  for index, limit in ipairs(key.limits) do
    if waits[index] and not limit.isSoft then
      local addition = additionFor(key, index, cost)
      local total = addition and Tallies.add(key, addition)
      if addition == NO_GUESS or total > limit.capacity then
        isCertain = true
      end
    end
  end
  return isCertain
end

return CertainExcess
