-- Charges the units that a node has served during an outage. Twin of chargeSpans() in algorithms/spans.ts.
--
-- A span is a number of `units` with the instant at which they stop counting, `ends`. The client sends a list for each
-- limit of a key:
--
--   whether the limit takes a debt | whether it stops when full | its boundaries, if it keeps periods | span | span ...
--   span:   units | microseconds until their end | microseconds until the time at which they were served
--
-- After the lists comes the record of closed periods that the key has had in another store, or ''.

local CalendarWindow = require('calendar-window/arithmetic')
local Call = require('call')
local FixedWindow = require('fixed-window/arithmetic')
local LateUnits = require('periods/late-units')
local PeriodRecord = require('periods/record')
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

-- Charges the units that still count, by default even beyond the limits. `unitsByLimit` receives their number.
function Spans.charge(key, listsByLimit, unitsByLimit)
  local before, lateByLimit = key.policy.keepsPeriods and LateUnits.measureCounts(key), {}

  for index, limit in ipairs(key.limits) do
    local state, list = key.states[index], listsByLimit[index]
    local takesDebt, stopsAtLimit, boundaries = list[1], list[2], list[3]
    limit.algorithm.advance(limit, state)

    local room = stopsAtLimit and limit.capacity - limit.algorithm.consumed(limit, state) or math.huge
    local charged, late = 0, {}
    for at = 4, #list, 3 do
      local span = { units = math.min(list[at], room - charged), ends = Call.now + list[at + 1] }
      if span.units > 0 then
        charged = charged + chargeSpan(limit, state, span, takesDebt)
      end
      if span.units > 0 and boundaries then
        local servedAt = CalendarWindow.dateSpan(state, span, Call.now + list[at + 2])
        late[#late + 1] = { units = span.units, at = servedAt, boundaries = boundaries }
      end
    end
    unitsByLimit[index], lateByLimit[index] = charged, late
  end

  if before then
    LateUnits.bill(key, lateByLimit, before)
  end

  local periods = listsByLimit[#key.limits + 1]
  if periods ~= '' then
    PeriodRecord.merge(key, periods)
  end
end

return Spans
