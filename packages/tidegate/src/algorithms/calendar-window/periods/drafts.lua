-- A draft has the facts of a current period that its count and the key's last check lack. Twin of drafts.ts.

local CalendarWindow = require('calendar-window/arithmetic')
local PeriodRecord = require('periods/record')
local Windows = require('periods/windows')

local Drafts = {}

-- Returns the draft of a window, and its position in the record; nothing if it has none.
function Drafts.find(record, window)
  local limit, ends = window.limit, CalendarWindow.endOf(window.state)
  for position, period in ipairs(record.closed) do
    if period.terms.name == limit.id and period.rule == limit.rule and period.ends == ends then
      return period, position
    end
  end
  return nil, nil
end

-- Returns the units of final periods that only the draft of a window bills.
function Drafts.findLateUnits(record, window)
  local draft = Drafts.find(record, window)
  return draft and math.max(draft.used, 0) or 0
end

-- Returns the draft of a window, to change it.
function Drafts.open(record, window)
  local draft = Drafts.find(record, window)
  if not draft then
    local ends = CalendarWindow.endOf(window.state)
    draft = { start = Windows.startOfPeriod(window), ends = ends, used = 0, closedBy = 'end' }
    PeriodRecord.add(record, { limit = window.limit, terms = Windows.unknownTerms(window.limit) }, draft)
  end
  return draft
end

-- Copies the terms of a window to its draft, unless that has larger ones.
function Drafts.addTerms(record, window)
  local draft, terms = Drafts.open(record, window), window.terms
  if terms.size >= draft.terms.size then
    draft.terms = { name = window.limit.id, plan = terms.plan, size = terms.size, granted = terms.granted }
  end
end

-- Call it before a key gets the choice of its policy, and its units. Periods in use keep any larger terms.
function Drafts.keepLargerTerms(key)
  local record, windows = Windows.load(key)
  for _, window in ipairs(windows) do
    -- Without units, the terms may be those of an earlier period.
    if window.terms.size > window.limit.capacity and Windows.usedInPeriod(window) > 0 then
      Drafts.addTerms(record, window)
    end
  end
end

return Drafts
