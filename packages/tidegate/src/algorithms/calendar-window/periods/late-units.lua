-- Bills the units that arrive after their period has closed. Twin of late-units.ts: call measureCounts(), change the
-- counts, and then call bill().

local CalendarWindow = require('calendar-window/arithmetic')
local Call = require('call')
local Drafts = require('periods/drafts')
local PeriodRecord = require('periods/record')
local Windows = require('periods/windows')

local LateUnits = {}

-- Returns the own units of each limit that keeps its periods.
function LateUnits.measureCounts(key)
  local before = {}
  for index, limit in ipairs(key.limits) do
    before[index] = limit.keptDays and CalendarWindow.ownUnits(key.states[index]) or 0
  end
  return before
end

-- Whether a period has counted in the place of a limit: it has the same length, or a change of limits has closed it.
local function standsFor(period, window)
  local hasSameLength = PeriodRecord.periodOfRule(period.rule) == PeriodRecord.periodOfRule(window.limit.rule)
  return hasSameLength or period.closedBy == 'change'
end

-- Returns the closed period in which a limit has counted at an instant. The limit may have had another name.
local function findPeriod(record, window, at)
  local first = nil
  for _, period in ipairs(record.closed) do
    local contains = period.start > 0 and period.start <= at and at < period.ends and period.ends <= Call.now
    if contains and standsFor(period, window) then
      if period.terms.name == window.terms.name then
        return period
      end
      first = first or period
    end
  end
  return first
end

-- Gives a key a period that ends with the last window.
local function addEndedPeriod(record, window, late)
  local start, ends = 0, CalendarWindow.startOf(window.state)
  for _, boundary in ipairs(late.boundaries) do
    start = boundary < ends and boundary or start
  end
  for _, other in ipairs(record.closed) do
    if standsFor(other, window) and other.ends < ends then
      start = math.max(start, other.ends)
    end
  end
  PeriodRecord.add(record, window, { start = start, ends = ends, used = late.units, closedBy = 'end' })
end

-- Whether an instant is in an earlier window, or before the end of a period that has closed in this one.
local function isLate(record, window, at)
  return at < math.max(CalendarWindow.startOf(window.state), math.min(window.since, PeriodRecord.lastEnd(record)))
end

-- Adds units to the record. Returns those that the current period must take instead, which has `used` so far.
local function place(record, window, late, used)
  local units = late.units
  if not isLate(record, window, late.at) then
    return units
  end

  -- Any period that contains this instant is not final yet.
  local at = math.max(late.at, Call.now - CalendarWindow.FINAL_AFTER_US)
  local period = findPeriod(record, window, at)
  if period then
    period.used = period.used + math.max(units, -math.max(period.used, 0))
  elseif units <= 0 then
    -- The refund lowers the current bill, but not the count, or a key could save up one quota for the next.
    local final = findPeriod(record, window, late.at)
    local credit = math.min(-units, used + Drafts.findLateUnits(record, window) + (final and final.used or 0))
    if credit > 0 then
      local draft = Drafts.open(record, window)
      draft.used = draft.used - credit
    end
  elseif at < CalendarWindow.startOf(window.state) then
    addEndedPeriod(record, window, late)
  elseif used > 0 then
    return units
  else
    -- If these units put February in use, it would keep January's plan after a downgrade.
    local draft = Drafts.open(record, window)
    draft.used = draft.used + units
  end
  return 0
end

-- Whether the current period has anything to bill. Its count has `used` units.
local function isInUse(record, window, used)
  return used > 0 or Drafts.findLateUnits(record, window) > 0
end

-- The key must be advanced. `before` is the result of measureCounts(). `lateByLimit` has lists of tables with:
--   units        below 0 for a refund
--   at           when they were served
--   boundaries   only for a charge: those of the limit's windows around the present, in ascending order
-- Returns true if a current period was in use, and all units are from before the current periods.
function LateUnits.bill(key, lateByLimit, before)
  local record, windows = Windows.load(key)
  local wasInUse, hasLate, hasCurrent = false, false, false
  for _, window in ipairs(windows) do
    local used, isConcerned = before[window.index] - window.recorded, false
    wasInUse = wasInUse or isInUse(record, window, used)
    for _, late in ipairs(lateByLimit[window.index]) do
      if isLate(record, window, late.at) then
        isConcerned, hasLate = true, true
      else
        hasCurrent = true
      end
      used = used + place(record, window, late, used)
    end
    if isConcerned then
      window.recorded = CalendarWindow.ownUnits(window.state) - used
    end
  end
  Windows.save(key, windows)
  return wasInUse and hasLate and not hasCurrent
end

-- Bills units that were served under other calendars than the stored `windows` of the key with this name, and writes
-- only its record. Returns false unless the periods of these windows are in use, and have begun after the units.
function LateUnits.billWithoutCounts(name, windows, lateUnits)
  local record = PeriodRecord.load({ name = name })
  for _, window in ipairs(windows) do
    local isCurrent = CalendarWindow.endOf(window.state) > Call.now
    local isKept = isCurrent and isInUse(record, window, Windows.usedInPeriod(window))
    for _, late in ipairs(lateUnits) do
      if not isKept or late.at >= Windows.startOfPeriod(window) then
        return false
      end
    end
  end

  for _, window in ipairs(windows) do
    for _, late in ipairs(lateUnits) do
      local at = math.max(late.at, Call.now - CalendarWindow.FINAL_AFTER_US)
      local period = findPeriod(record, window, at) or Drafts.open(record, window)
      period.used = period.used + late.units
    end
  end
  PeriodRecord.write({ name = name, record = record })
  return true
end

return LateUnits
