-- Corrects closed periods by units that arrive late. Twin of late-units.ts: call measureCounts(), change the counts,
-- and then call correct(). Each element of `late` has these fields:
--
--   units        below 0 for a refund
--   at           when they were served
--   index        optional: they are only for the limits whose periods are as long as those of this limit
--   boundaries   by limit: those of its windows around that instant. Nil if the store has counted the units before, so
--                that a period without a record has none to give back

local CalendarWindow = require('calendar-window/arithmetic')
local Call = require('call')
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

-- Returns the late units of a node's refund. It names an instant for each limit that keeps its periods, and only the
-- first limit of each length counts.
function LateUnits.listRefunded(key, units, receipt)
  local late, seen = {}, {}
  for _, window in ipairs(Windows.list(Windows.countsOf(key, key.states), '', {})) do
    local index, length = window.index, PeriodRecord.periodOfRule(window.limit.rule)
    if receipt.marks[index] and not seen[length] then
      local given = units - (receipt.lacking and receipt.lacking[index] or 0)
      late[#late + 1] = { units = -given, at = receipt.marks[index], index = index }
    end
    seen[length] = true
  end
  return late
end

function LateUnits.contains(period, at)
  return period.start > 0 and period.start <= at and at < period.ends and period.ends <= Call.now
end

-- Whether a period has counted in the place of a limit: it has the same length, or a change of limits has closed it.
local function standsFor(period, window)
  local hasSameLength = PeriodRecord.periodOfRule(period.rule) == PeriodRecord.periodOfRule(window.limit.rule)
  return hasSameLength or period.closedBy == 'change'
end

local function isRecordedIn(periods, window)
  for _, period in ipairs(periods) do
    if standsFor(period, window) then
      return true
    end
  end
  return false
end

-- Adds a period for units in a window that the store has not seen. It leaves out the times of other periods.
local function addPeriod(record, window, item)
  local at, boundaries = item.at, item.boundaries[window.index]
  local first = 1
  while boundaries[first + 2] and boundaries[first + 1] <= at do
    first = first + 1
  end

  local start, ends = boundaries[first], boundaries[first + 1]
  for _, other in ipairs(record.closed) do
    if standsFor(other, window) then
      start = other.ends <= at and math.max(start, other.ends) or start
      ends = other.start > at and math.min(ends, other.start) or ends
    end
  end
  PeriodRecord.add(record, window, { start = start, ends = ends, used = item.units, closedBy = 'end' })
end

local function lengthOf(limitOrPeriod)
  return PeriodRecord.periodOfRule(limitOrPeriod.rule)
end

-- The period of a former limit may have a length that the key no longer has. It then gets the first limit's units.
local function findCountingLength(period, windows)
  for _, window in ipairs(windows) do
    if lengthOf(window.limit) == lengthOf(period) then
      return lengthOf(period)
    end
  end
  return lengthOf(windows[1] and windows[1].limit or period)
end

local function placeInWindow(record, window, item, containing)
  local isRecorded = isRecordedIn(containing, window)
  local isInWindow = item.at >= CalendarWindow.startOf(window.state)
  if item.at >= Windows.startOfPeriod(window) or isInWindow and not isRecorded then
    window.currentUnits = (window.currentUnits or 0) + item.units
  else
    window.hasLateUnits = true
    if not isRecorded and item.boundaries then
      addPeriod(record, window, item)
    end
  end
end

-- `length` is nil if the units are for all periods.
local function placeUnits(record, windows, item, length)
  local containing = {}
  for _, period in ipairs(record.closed) do
    if LateUnits.contains(period, item.at) then
      if not length or findCountingLength(period, windows) == length then
        period.used = period.used + item.units
      end
      containing[#containing + 1] = period
    end
  end

  for _, window in ipairs(windows) do
    if not length or lengthOf(window.limit) == length then
      placeInWindow(record, window, item, containing)
    end
  end
end

-- The key must be advanced. `before` is the result of measureCounts().
function LateUnits.correct(key, late, before)
  local record, windows = Windows.load(key)
  for _, item in ipairs(late) do
    placeUnits(record, windows, item, item.index and lengthOf(key.limits[item.index]))
  end

  for _, window in ipairs(windows) do
    if window.hasLateUnits then
      local excess = CalendarWindow.ownUnits(window.state) - before[window.index] - (window.currentUnits or 0)
      window.recorded = window.recorded + excess
    end
  end
  Windows.save(key, windows)
end

return LateUnits
