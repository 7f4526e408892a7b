-- Charges the units that a node has served during an outage. Twin of chargeSpans() in algorithms/spans.ts.
--
-- A span is a number of `units` with the instant at which they stop counting, `ends`. The client sends a list for each
-- limit of a key:
--
--   whether the limit takes a debt | units | microseconds until their end | units | microseconds ...
--
-- A last list has the same units for the closed periods (calendar-window/periods/late-units.lua). Each element is:
--
--   index of their limit | units | microseconds from now to their time | their latest time, or false | boundaries

local CalendarWindow = require('calendar-window/arithmetic')
local Call = require('call')
local FixedWindow = require('fixed-window/arithmetic')
local Keys = require('keys')
local LateUnits = require('periods/late-units')
local Metadata = require('metadata')
local PeriodRecord = require('periods/record')
local Policies = require('policies')
local Rules = require('rules')
local SlidingLog = require('sliding-log/arithmetic')
local SlidingWindow = require('sliding-window/arithmetic')
local StaleTerms = require('periods/stale-terms')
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

local function readLateUnits(list)
  local late = {}
  for position, fields in ipairs(list) do
    local index, units, offsetUs, lastInstant, boundaries = unpack(fields)
    local at = math.min(Call.now + offsetUs, lastInstant or math.huge)
    late[position] = { index = index, units = units, at = at, boundaries = boundaries }
  end
  return late
end

-- Charges the units that still count, even beyond the limits. `unitsByLimit` receives their number.
function Spans.charge(key, listsByLimit, unitsByLimit)
  local late = readLateUnits(listsByLimit[#key.limits + 1])
  local before = #late > 0 and LateUnits.measureCounts(key)

  for index, limit in ipairs(key.limits) do
    local state, list = key.states[index], listsByLimit[index]
    limit.algorithm.advance(limit, state)

    local charged = 0
    for at = 2, #list, 2 do
      local span = { units = list[at], ends = Call.now + list[at + 1] }
      if span.units > 0 then
        charged = charged + chargeSpan(limit, state, span, list[1])
      end
    end
    unitsByLimit[index] = charged
  end

  local choice = key.metadata.choice
  if key.policy.hasCounts then
    Metadata.storeChoice(key)
  end
  if before then
    LateUnits.correct(key, late, before)
    if choice ~= key.metadata.choice and StaleTerms.keepsChoice(key, choice, before) then
      Metadata.restoreChoice(key, choice)
    end
  end
end

-- Adds units from before a change of the key's limits only to their closed periods, because to convert the key would
-- close its current ones. Returns the key as a peek sees it; nil if the units must be charged as usual.
function Spans.addBeforeChange(position, listsByLimit)
  local policy, name = Policies.byKey[position], KEYS[position]
  local late = readLateUnits(listsByLimit[#policy.limits + 1])
  if #late == 0 then
    return nil
  end

  Rules.nameLimits(policy)
  local record = StaleTerms.addBeforeChange(name, policy.limits, late)
  local key = record and Keys.forRecord(position)
  if not (key and Metadata.hasOtherRules(key)) then
    return nil
  end

  PeriodRecord.write({ name = name, record = record })
  return key
end

return Spans
