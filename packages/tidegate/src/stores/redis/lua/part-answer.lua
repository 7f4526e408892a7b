-- Writes the answer for one part of a command, that is for one of its keys. Twin of stores/part-answer.ts, which reads
-- it. The client calculates the decision from these numbers:
--
--   always          flags | the state of each limit
--   with DETAILS    wait | rest of the block | for each limit: wait, units taken, their mark
--   with HAS_HOLD   one more number, whose meaning depends on TAKEN:
--                     taken       the start of the new hold's period. The caller adds the hold, and appends this
--                     not taken   the units that reservations hold of the key
--
-- Without details, nothing had a wait, each limit gave the whole cost, and the marks are among the numbers of the
-- states. A mark identifies the units just taken, for a refund. All times are in microseconds.

local Holds = require('holds')
local KeyState = require('key-state')
local Metadata = require('metadata')
local Numbers = require('numbers')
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

-- The sizes of an answer's pieces, in numbers.
local FLAG_NUMBERS = 1
local KEY_DETAILS = 2 -- wait, rest of the block
local LIMIT_DETAILS = 3 -- wait, units taken, their mark

-- Lua 5.1 has no operators for bits.
function PartAnswer.hasFlag(flags, flag)
  return flags % (2 * flag) >= flag
end

local function pushDetails(key, details)
  Reply.pushWait(details.waitUs)
  Reply.push(details.blockedUs or Metadata.blockedFor(key))

  local waits, units = details.waits, details.units
  for index, limit in ipairs(key.policy.limits) do
    local mark = units and KeyState.summarize(key, index)[limit.algorithm.mark] or 0
    if details.refunds and limit.isTokenBucket then
      mark = Refunds.issueMark(details.refunds[index], mark)
    end

    Reply.pushWait(waits and waits[index] or 0)
    Reply.push(units and units[index] or 0)
    Reply.push(mark)
  end
end

local function needsDetails(details)
  return details and (details.waitUs > 0 or details.waits or details.units)
end

local function mayWaitForHolds(key, details)
  return details.waitUs > 0 and key.ledger
end

-- Appends an answer to the reply. Returns whether it reports held units, which shorten the record of a denial.
-- `details` is optional. It is a delay of KeyState.peek(), and may have these fields too:
--   units       by limit, the units taken
--   refunds     by limit, the refunds so far, which shift the marks of token buckets
--   blockedUs   the rest of a block that another key has started, in place of the key's own
function PartAnswer.push(key, flags, details)
  local hasDetails = needsDetails(details)
  local heldUnits = hasDetails and mayWaitForHolds(key, details) and Holds.heldUnits(key) or 0
  if hasDetails then
    flags = flags + PartAnswer.DETAILS + (heldUnits > 0 and PartAnswer.HAS_HOLD or 0)
  end

  Reply.push(flags)
  for index = 1, #key.states do
    local state = KeyState.summarize(key, index)
    for number = 1, #state do
      Reply.push(state[number])
    end
  end
  if not hasDetails then
    return false
  end

  pushDetails(key, details)
  if heldUnits > 0 then
    Reply.push(heldUnits)
  end
  return heldUnits > 0
end

-- Returns the byte at which a recorded answer goes on after its first `count` numbers.
local function offsetAfter(recordedPart, count)
  return recordedPart.answerAt + Numbers.BYTES * count
end

-- Returns how many numbers precede the units taken from a limit: the flags, the states, the details of the key and of
-- each earlier limit, and the limit's own wait.
local function countBeforeUnits(width, limitIndex)
  return FLAG_NUMBERS + width + KEY_DETAILS + LIMIT_DETAILS * (limitIndex - 1) + 1
end

-- Reads an answer that a record has kept as doubles. Returns, by limit, the marks, and how many units less than the
-- cost it gave, if known. `limits` are those of its take, and `width` is the count of numbers in their states.
function PartAnswer.readMarks(recordedPart, limits, width)
  local value = recordedPart.value
  local marks = { nil } -- allocates room for one mark, which is faster than growing the table

  if PartAnswer.hasFlag(recordedPart.flags, PartAnswer.DETAILS) then
    local lacking = {}
    for index = 1, #limits do
      local units, mark = struct.unpack('<dd', value, offsetAfter(recordedPart, countBeforeUnits(width, index)))
      marks[index], lacking[index] = mark, recordedPart.cost - units
    end
    return marks, lacking
  end

  local countBefore = FLAG_NUMBERS
  for index = 1, #limits do
    local algorithm = limits[index].algorithm
    marks[index] = struct.unpack('<d', value, offsetAfter(recordedPart, countBefore + algorithm.mark - 1))
    countBefore = countBefore + algorithm.width
  end
  return marks, nil
end

return PartAnswer
