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
local KeyState = require('key-state')
local Keys = require('keys')
local LateUnits = require('periods/late-units')
local Metadata = require('metadata')
local PeriodRecord = require('periods/record')
local Policies = require('policies')
local SlidingLog = require('sliding-log/arithmetic')
local SlidingWindow = require('sliding-window/arithmetic')
local TokenBucket = require('token-bucket/arithmetic')
local Windows = require('periods/windows')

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
  local storedChoice = key.metadata.choice
  if key.policy.hasCounts then
    KeyState.storeChoice(key)
  end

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

  -- January's units must not put January's plan on a February that is in use.
  local keepsChoice = before and LateUnits.bill(key, lateByLimit, before)
  if keepsChoice and storedChoice ~= key.metadata.choice and Windows.termsOf(storedChoice) ~= '' then
    Metadata.restoreChoice(key, storedChoice)
  end

  local periods = listsByLimit[#key.limits + 1]
  if periods ~= '' then
    PeriodRecord.merge(key, periods)
  end
end

-- Returns the dated units of the first limit that keeps its periods.
local function listLateUnits(limits, listsByLimit)
  local late = {}
  for index, limit in ipairs(limits) do
    if limit.keptDays then
      local list = listsByLimit[index]
      for at = 4, #list, 3 do
        if list[at] > 0 then
          late[#late + 1] = { units = list[at], at = Call.now + list[at + 2] }
        end
      end
      break
    end
  end
  return late
end

-- Only bills the units from before a change of the key's calendars, because to convert the key would close its current
-- periods. Returns the key as a peek sees it; nil if the units must be charged as usual.
function Spans.billWithoutCounts(position, listsByLimit)
  local policy, value = Policies.byKey[position], Call.values[position]
  if not value or Metadata.hasRules(value, policy.rules) or listsByLimit[#policy.limits + 1] ~= '' then
    return nil
  end

  local late = listLateUnits(policy.limits, listsByLimit)
  local key = #late > 0 and Keys.forRecord(position)
  return key and key.otherWindows and LateUnits.billWithoutCounts(key.name, key.otherWindows, late) and key or nil
end

return Spans
