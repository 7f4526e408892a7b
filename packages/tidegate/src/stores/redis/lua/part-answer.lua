-- Writes the answer for one part of a command, that is for one of its keys. Twin of stores/part-answer.ts, which reads
-- it. The client calculates the decision from these numbers:
--
--   always          flags | the state of each limit
--   with DETAILS    wait | rest of the block | for each limit: wait, units taken, their mark
--   with HAS_HOLD   if the cost was taken, the start of its period; otherwise the key's held units
--
-- Without details, nothing had a wait, each limit gave the whole cost, and the marks are among the numbers of the
-- states. A mark identifies the units just taken, for a refund. All times are in microseconds.

local Holds = require('holds')
local Metadata = require('metadata')
local Refunds = require('refunds')
local Reply = require('reply')

local PartAnswer = {}

-- The flags.
PartAnswer.NO_FLAGS = 0
PartAnswer.TAKEN = 1
PartAnswer.DETAILS = 2
PartAnswer.HAS_PERMIT = 4
PartAnswer.HAS_HOLD = 8
PartAnswer.BEHIND = 16 -- another limiter has an older waiter for the key

-- Lua 5.1 has no operators for bits.
function PartAnswer.hasFlag(flags, flag)
  return flags % (2 * flag) >= flag
end

-- Returns how many numbers of an answer with details precede the units taken from a limit. Their mark follows them.
-- `width` is the count of numbers in all states.
function PartAnswer.countBeforeUnits(width, limitIndex)
  return width + 3 * limitIndex + 1
end

local function pushDetails(key, details)
  Reply.pushWait(details.waitUs)
  Reply.push(details.blockedUs or Metadata.blockedFor(key))

  local waits, units = details.waits, details.units
  for index, limit in ipairs(key.policy.limits) do
    local mark = units and key.states[index][limit.algorithm.mark] or 0
    if details.refunds and limit.isTokenBucket then
      mark = Refunds.markTaken(details.refunds[index], mark)
    end

    Reply.pushWait(waits and waits[index] or 0)
    Reply.push(units and units[index] or 0)
    Reply.push(mark)
  end
end

-- Appends an answer to the reply. Returns true if the part has a wait while reservations hold units of its key.
-- `details` is optional. It is a delay of KeyState.peek(), and may have these fields too:
--   units       by limit, the units taken
--   refunds     by limit, the refunds so far, which shift the marks of token buckets
--   blockedUs   the rest of a block that another key has started, in place of the key's own
function PartAnswer.push(key, flags, details)
  local hasDetails = details and (details.waitUs > 0 or details.waits or details.units)
  Reply.push(hasDetails and flags + PartAnswer.DETAILS or flags)
  local flagsAt = Reply.length

  for index = 1, #key.states do
    local state = key.states[index]
    for number = 1, #state do
      Reply.push(state[number])
    end
  end
  if not hasDetails then
    return false
  end

  pushDetails(key, details)
  local heldUnits = details.waitUs > 0 and key.ledger and Holds.heldUnits(key) or 0
  if heldUnits > 0 then
    Reply.items[flagsAt] = Reply.items[flagsAt] + PartAnswer.HAS_HOLD
    Reply.push(heldUnits)
  end
  return heldUnits > 0
end

return PartAnswer
