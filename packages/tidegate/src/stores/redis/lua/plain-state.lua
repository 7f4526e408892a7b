-- Reads the state of a plain limit (a bucket or a window), and sends it to the client. plain-key.lua uses it in the
-- first stage of the script.
--
-- There are no loops over the numbers of a state: if all its indexes are fixed, the linker turns it into variables. The
-- `width` of a state, which is the count of its numbers, is a constant there too. So the tests on it cost no time.

local CalendarWindow = require('calendar-window/arithmetic')
local Call = require('call')
local Numbers = require('numbers')
local Reply = require('reply')
local SlidingWindow = require('sliding-window/arithmetic')
local TokenBucket = require('token-bucket/arithmetic')

local PlainState = {}

local now, isInRange = Call.now, Numbers.isInRange

PlainState.PAIR_WIDTH = 2 -- buckets and fixed windows
local SLIDING_WIDTH = 3
local CALENDAR_WIDTH = 6

-- Fills `state` with the doubles of a stored value, from the byte `offset` on.
function PlainState.read(state, width, value, offset)
  state[1], state[2], state[3], state[4], state[5], state[6] =
    struct.unpack('<' .. string.rep('d', width), value, offset)
end

function PlainState.isValid(state, width)
  return (width < CALENDAR_WIDTH or isInRange(state[4]) and isInRange(state[5]) and isInRange(state[6]))
    and (width < SLIDING_WIDTH or isInRange(state[3]))
    and (isInRange(state[1]) and isInRange(state[2]))
end

-- Appends a state to the reply. plain-checks.lua describes the short form, which checks use.
function PlainState.pushToReply(limit, state, width, isShort)
  if isShort then
    -- Doubling leaves the lowest bit free, to say whether the cost was taken.
    Reply.push(2 * (state[1] - now))
    if TokenBucket.hasNoFractions(limit) then
      return
    end
  else
    Reply.push(state[1])
  end

  Reply.push(state[2])
  if width == CALENDAR_WIDTH and isShort and CalendarWindow.endsWithZeros(state) then
    -- The sign tells the client that the zeros are left out.
    Reply.push(-state[3])
  elseif width == CALENDAR_WIDTH then
    Reply.push(state[3])
    Reply.push(state[4])
    Reply.push(state[5])
    Reply.push(state[6])
  end
end

-- Like pushToReply(), for a sliding window. The client cannot calculate its wait without the spans, so a check gets it.
function PlainState.pushSpansToReply(limit, state, waitUs, isShort)
  local last, units, first = SlidingWindow.summarize(limit, state)
  Reply.push(isShort and 2 * (last - now) or last)
  Reply.push(units)
  Reply.push(first)
  if isShort then
    Reply.pushWait(waitUs)
  end
end

return PlainState
