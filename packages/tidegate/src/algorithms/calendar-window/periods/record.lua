-- The record of a key's closed periods. Twin of record.ts, which describes its text and its fields.
--
-- It is a Redis key of its own, beside the counts, so that a check neither reads nor copies it. A command loads it on
-- demand, into `key.record`. The fields `start` and `end` of a period are `start` and `ends` here.

local Call = require('call')
local Expiry = require('expiry')
local Reply = require('reply')

local PeriodRecord = {}

local now = Call.now

local SUFFIX = ':periods'
local HEAD_PATTERN = '^1 (%d+);([^;]*)(.*)$'
local PERIOD_PATTERN = ';(%S+) (%S+) (%d+) (%d+) (%-?%d+) (%-?%d+) (%d+) (%l+) ([^;]*)'
local PERIOD_FORMAT = ';%s %s %.0f %.0f %.0f %.0f %.0f %s %s'

local DAY_US = 86400e6
local MAX_PERIODS = 64

function PeriodRecord.periodOfRule(rule)
  return string.match(rule, ',(%l+)')
end

-- Returns the instant until which a period is kept. Twin of KEPT_DAYS in retention.ts.
function PeriodRecord.keptUntil(rule, ends)
  local period = PeriodRecord.periodOfRule(rule)
  return ends + DAY_US * (period == 'day' and 2 or period == 'week' and 14 or period == 'month' and 93 or 459)
end

local function decode(text)
  local record = { text = text, keptUntil = 0, open = {}, closed = {} }
  local keptUntil, open, closed = string.match(text, HEAD_PATTERN)
  if not keptUntil and text ~= '' then
    -- Another program, or a later version, has written it.
    Reply.hasSkippedCount = true
  end
  if not keptUntil or tonumber(keptUntil) <= now then
    return record
  end

  record.keptUntil = tonumber(keptUntil)
  for since, recorded in string.gmatch(open, '(%d+):(%-?%d+)') do
    record.open[#record.open + 1] = { since = tonumber(since), recorded = tonumber(recorded) }
  end
  for name, rule, start, ends, used, size, granted, closedBy, plan in string.gmatch(closed, PERIOD_PATTERN) do
    if PeriodRecord.keptUntil(rule, tonumber(ends)) > now then
      record.closed[#record.closed + 1] = {
        terms = { name = name, plan = plan, size = tonumber(size), granted = tonumber(granted) },
        rule = rule,
        start = tonumber(start),
        ends = tonumber(ends),
        used = tonumber(used),
        closedBy = closedBy,
      }
    end
  end
  return record
end

-- Returns the record of a key, to read or change it.
function PeriodRecord.load(key)
  if not key.record then
    local text = redis.call('MGET', key.name .. SUFFIX)[1]
    key.record = decode(text or '')
  end
  return key.record
end

-- Whether a period has ended after an instant. Most settlements need only this test, so it decodes no record.
function PeriodRecord.hasEndAfter(key, instant)
  local text = key.record and PeriodRecord.encode(key.record) or redis.call('MGET', key.name .. SUFFIX)[1]
  for ends in string.gmatch(text or '', ',[^ ]+ %d+ (%d+)') do
    if tonumber(ends) > instant then
      return true
    end
  end
  return false
end

-- Returns '' for a record that is no longer needed.
function PeriodRecord.encode(record)
  if record.keptUntil <= now then
    return ''
  end

  local fields, isUsual = {}, true
  for position, open in ipairs(record.open) do
    fields[position] = string.format('%.0f:%.0f', open.since, open.recorded)
    isUsual = isUsual and open.since == 0 and open.recorded == 0
  end

  local pieces = { string.format('1 %.0f;', record.keptUntil), isUsual and '' or table.concat(fields, ' ') }
  for _, period in ipairs(record.closed) do
    local terms = period.terms
    pieces[#pieces + 1] = string.format(
      PERIOD_FORMAT,
      terms.name,
      period.rule,
      period.start,
      period.ends,
      period.used,
      terms.size,
      terms.granted,
      period.closedBy,
      terms.plan
    )
  end
  return table.concat(pieces)
end

-- Stores the record of a key, if it has changed.
function PeriodRecord.write(key)
  local text = PeriodRecord.encode(key.record)
  if text ~= '' and text ~= key.record.text then
    Expiry.write(key.name .. SUFFIX, text, key.record.keptUntil, 0)
  end
end

-- Returns the end of the period that ended last; 0 if there is none.
function PeriodRecord.lastEnd(record)
  local lastEnd = 0
  for _, period in ipairs(record.closed) do
    if period.ends <= now then
      lastEnd = math.max(lastEnd, period.ends)
    end
  end
  return lastEnd
end

-- Joins a period that was closed early with the next one of its limit, choosing the two whose ends are nearest. If
-- there is no such pair, the oldest period goes.
local function removeOne(closed)
  local nearest, lastIndexByName = nil, {}
  for laterIndex, later in ipairs(closed) do
    local index = lastIndexByName[later.terms.name]
    lastIndexByName[later.terms.name] = laterIndex
    if index and closed[index].closedBy ~= 'end' then
      local gap = math.abs(later.ends - closed[index].ends)
      if not nearest or gap < nearest.gap then
        nearest = { index = index, later = later, gap = gap }
      end
    end
  end

  local removed = table.remove(closed, nearest and nearest.index or 1)
  if nearest then
    local later = nearest.later
    later.start, later.ends = math.min(later.start, removed.start), math.max(later.ends, removed.ends)
    later.used = later.used + removed.used
  end
end

local function findSame(closed, period)
  for _, other in ipairs(closed) do
    local hasSameDates = other.start == period.start and other.ends == period.ends
    if hasSameDates and other.terms.name == period.terms.name and other.rule == period.rule then
      return other
    end
  end
  return nil
end

-- Adds a period of a window (windows.lua). If the clock was stepped back, the record may have one with these dates,
-- which gets its units.
function PeriodRecord.add(record, window, period)
  period.terms, period.rule = window.terms, window.limit.rule
  local same = findSame(record.closed, period)
  if same then
    same.used = same.used + period.used
  else
    record.closed[#record.closed + 1] = period
  end

  record.keptUntil = math.max(record.keptUntil, PeriodRecord.keptUntil(period.rule, period.ends))
  if #record.closed > MAX_PERIODS then
    removeOne(record.closed)
  end
end

-- Adds the record that a key has had in another store. Its limits must be the same.
function PeriodRecord.merge(key, text)
  local record, other = PeriodRecord.load(key), decode(text)
  for _, period in ipairs(other.closed) do
    PeriodRecord.add(record, { terms = period.terms, limit = { rule = period.rule } }, period)
  end
  for position, open in ipairs(other.open) do
    local own = record.open[position] or { since = 0, recorded = 0 }
    record.open[position] = { since = math.max(own.since, open.since), recorded = own.recorded + open.recorded }
  end
  record.keptUntil = math.max(record.keptUntil, other.keptUntil)
end

return PeriodRecord
