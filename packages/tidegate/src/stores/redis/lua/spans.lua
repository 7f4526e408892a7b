-- Charges the units that a node has served during an outage. Twin of chargeSpans() in algorithms/spans.ts.
--
-- A span is a number of `units` with the instant at which they stop counting, `ends`. The client sends a list for each
-- limit of a key:
--
--   whether the limit takes a debt | units | microseconds until their end | units | microseconds ...

local CalendarWindow = require('calendar-window/arithmetic')
local Call = require('call')
local FixedWindow = require('fixed-window/arithmetic')
local Metadata = require('metadata')
local SlidingLog = require('sliding-log/arithmetic')
local SlidingWindow = require('sliding-window/arithmetic')
local TokenBucket = require('token-bucket/arithmetic')

local Spans = {}

local function chargeSpan(limit, state, span, takesDebt)
  if limit.kind == 'bucket' then
    return TokenBucket.chargeSpan(limit, state, span, takesDebt)
  elseif limit.kind == 'fixed-window' then
    return FixedWindow.chargeSpan(limit, state, span)
  elseif limit.kind == 'sliding-window' then
    return SlidingWindow.chargeSpan(limit, state, span)
  elseif limit.kind == 'calendar-window' then
    return CalendarWindow.chargeSpan(limit, state, span)
  elseif limit.kind == 'sliding-log' then
    return SlidingLog.chargeSpan(limit, state, span)
  end
  return 0
end

-- Charges the units that still count, even beyond the limits. `unitsByLimit` receives their number.
function Spans.charge(key, listsByLimit, unitsByLimit)
  for index, limit in ipairs(key.limits) do
    local state, list = key.states[index], listsByLimit[index]
    limit.algorithm.advance(limit, state)

    local charged = 0
    for at = 2, #list, 2 do
      local span = { units = list[at], ends = Call.now + list[at + 1] }
      charged = charged + chargeSpan(limit, state, span, list[1])
    end
    unitsByLimit[index] = charged
  end

  if key.policy.hasCounts then
    Metadata.storeChoice(key)
  end
end

return Spans
