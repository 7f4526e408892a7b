-- A view of the limits of a key that keep their periods. Twin of windows.ts and terms.ts. A window has these fields:
--
--   limit, state, index   as in a count, see stores/redis/lua/counts.lua
--   terms                 the name, plan, size and granted units of the key's last check
--   since, recorded       its open period, see record.ts

local CalendarWindow = require('calendar-window/arithmetic')
local PeriodRecord = require('periods/record')
local Rules = require('rules')

local Windows = {}

local UNKNOWN_SIZE = -1

-- The terms are the last of the four fields of a choice, which have spaces between them.
local CHOICE_PATTERN = '^(%S* %S* %S*) (.*)$'

-- Returns '' if the choice has none.
function Windows.termsOf(choice)
  local _, terms = string.match(choice, CHOICE_PATTERN)
  return terms or ''
end

function Windows.withoutTerms(choice)
  local rest = string.match(choice, CHOICE_PATTERN)
  return rest and string.match(rest, '^(.-) *$') or choice
end

function Windows.unknownTerms(limit)
  return { name = limit.id, plan = '', size = UNKNOWN_SIZE, granted = 0 }
end

local function decodeTerms(text)
  local list, plan = {}, string.match(text, '^[^/]*')
  for name, size, granted in string.gmatch(text, '/([^/:]+):(%d+):?(%d*)') do
    list[#list + 1] = { name = name, plan = plan, size = tonumber(size), granted = tonumber(granted) or 0 }
  end
  return list
end

-- The limit must have its rule.
function Windows.keepsPeriods(limit)
  if limit.kind ~= 'calendar-window' then
    return false
  end
  local period = PeriodRecord.periodOfRule(limit.rule)
  return period == 'month' or period == 'year' or limit.keepsPrevious
end

-- Returns the counts of a key's present limits.
function Windows.countsOf(key, states)
  Rules.nameLimits(key.policy)
  local counts = {}
  for index, limit in ipairs(key.limits) do
    counts[index] = { limit = limit, state = states[index], index = index }
  end
  return counts
end

-- Returns the windows among some counts. `openPeriods` are those of the record, or an empty list.
function Windows.list(counts, choice, openPeriods)
  local windows, allTerms = {}, decodeTerms(Windows.termsOf(choice))
  for _, count in ipairs(counts) do
    if Windows.keepsPeriods(count.limit) then
      local position = #windows + 1
      local open = openPeriods[position]
      windows[position] = {
        limit = count.limit,
        state = count.state,
        index = count.index,
        terms = allTerms[position] or Windows.unknownTerms(count.limit),
        since = open and open.since or 0,
        recorded = open and open.recorded or 0,
      }
    end
  end
  return windows
end

-- Returns the record of a key, and the windows of its present limits.
function Windows.load(key)
  local record = PeriodRecord.load(key)
  local windows = Windows.list(Windows.countsOf(key, key.states), key.metadata.choice, record.open)
  return record, windows
end

-- Returns the instant at which the current period began.
function Windows.startOfPeriod(window)
  return math.max(CalendarWindow.startOf(window.state), window.since)
end

-- Returns the units of the current period.
function Windows.usedInPeriod(window)
  return CalendarWindow.ownUnits(window.state) - window.recorded
end

-- Returns the instant until which the units that are now in a count may be read.
function Windows.countKeptUntil(window)
  local _, _, earlierEnd = CalendarWindow.pastTotals(window.state)
  return PeriodRecord.keptUntil(window.limit.rule, math.max(CalendarWindow.endOf(window.state), earlierEnd))
end

-- Puts the open periods of these windows into the key's record.
function Windows.save(key, windows)
  local record = key.record
  record.open = windows
  for _, window in ipairs(windows) do
    if window.since ~= 0 or window.recorded ~= 0 then
      -- The count of an idle key can be read only together with its open period.
      record.keptUntil = math.max(record.keptUntil, Windows.countKeptUntil(window))
    end
  end

  -- Without a record, inactive counts would be taken for those of an earlier version; see old-totals.lua.
  if record.keptUntil > 0 then
    record.keptUntil = math.max(record.keptUntil, key.metadata.inactiveUntil)
  end
end

return Windows
