-- Decides whether a limit is still the same after the limits of a policy have changed, so that it keeps its count.
-- Twin of algorithms/same-limit.ts. The id of a limit is its name, or else a slash and its period (rules.lua).
--
--   before        after                is the first limit the same?
--   quota, /1s    quota, /1m           yes: it has the same id
--   /month, /1d   quota (month), /1d   yes: it only gets or loses its name
--   /month        /year                yes: it is the only one of its unit
--   month, /1d    monthly, /1d         yes: one limit of its unit and period went, and one came
--   /month, /1d   /1d                  no: the daily limit was there before
--
-- Even the same limit keeps its count only within its family: the count of a month means nothing for a year.

local CalendarWindow = require('calendar-window/arithmetic')

local SameLimit = {}

-- Returns a value that is equal for all limits of a family. It is only compared.
local function familyOf(limit)
  if limit.kind == 'bucket' then
    return 'bucket'
  elseif limit.kind == 'sliding-window' or limit.kind == 'sliding-log' then
    return limit.windowUs
  elseif limit.kind == 'calendar-window' then
    return CalendarWindow.impliedId(limit.rule)
  end
  return limit.rule
end

-- Limits of one family can share a count: all buckets, or the windows of one sort and length.
function SameLimit.hasSameFamily(first, second)
  return familyOf(first) == familyOf(second)
end

-- Whether units return under both limits in the same time. Only buckets have the two fields of a rate.
function SameLimit.hasSamePace(first, second)
  return SameLimit.hasSameFamily(first, second) and first.periodUs == second.periodUs and first.rate == second.rate
end

-- The limits of one Redis key all count the same unit, so only permits differ.
local function unitOf(limit)
  return limit.kind == 'concurrency' and 'permits' or 'units'
end

local function hasName(limit)
  return not string.find(limit.id, '/', 1, true)
end

-- Returns the old and the new limits together, and how often each id and each unit occurs in them.
local function countUses(oldCounts, limits)
  local all, byId, byUnit = {}, {}, { permits = 0, units = 0 }
  local function addUse(limit)
    all[#all + 1] = limit
    byId[limit.id] = (byId[limit.id] or 0) + 1
    byUnit[unitOf(limit)] = byUnit[unitOf(limit)] + 1
  end

  for _, count in ipairs(oldCounts) do
    addUse(count.limit)
  end
  for _, limit in ipairs(limits) do
    addUse(limit)
  end
  return { limits = all, byId = byId, byUnit = byUnit }
end

-- An id occurs at most once on each side of the change, so a second use is on the other side.
local function isIdOnBothSides(limit, uses)
  return uses.byId[limit.id] > 1
end

-- Whether no other limit with the pace of `new` has gone or come.
local function areAloneInPace(new, uses)
  local changed = 0
  for _, limit in ipairs(uses.limits) do
    if not isIdOnBothSides(limit, uses) and SameLimit.hasSamePace(limit, new) then
      changed = changed + 1
    end
  end
  return changed == 2 -- `old` and `new` themselves
end

local function isSameLimit(old, new, uses)
  if old.id == new.id then
    return true
  end

  local hasOtherMatch = isIdOnBothSides(old, uses) or isIdOnBothSides(new, uses)
  if hasOtherMatch or unitOf(old) ~= unitOf(new) or old.needsSameId or new.needsSameId then
    return false
  end
  if hasName(old) and hasName(new) then
    return SameLimit.hasSamePace(old, new) and areAloneInPace(new, uses)
  end

  local onlyNameDiffers = (hasName(old) or hasName(new)) and SameLimit.hasSamePace(old, new)
  local areAloneInUnit = uses.byUnit[unitOf(new)] == 2 -- `old` and `new` themselves
  return onlyNameDiffers or areAloneInUnit
end

local function findSameCount(oldCounts, limit, uses)
  for _, count in ipairs(oldCounts) do
    if isSameLimit(count.limit, limit, uses) then
      return count
    end
  end
  return nil
end

-- Returns, by the index of each new limit, the old count that it keeps. A limit that keeps none has no element.
function SameLimit.keptCounts(oldCounts, limits)
  local kept, uses = {}, countUses(oldCounts, limits)
  for index, limit in ipairs(limits) do
    local count = findSameCount(oldCounts, limit, uses)
    if count and SameLimit.hasSameFamily(count.limit, limit) then
      kept[index] = count
    end
  end
  return kept
end

-- Returns the bucket among `limits` that is another version of the bucket of a count; nil if there is none.
-- It must not refill faster: the old bucket could then never work off the units that it allows.
function SameLimit.findBucketVersion(count, limits)
  local kept = count.limit.kind == 'bucket' and SameLimit.keptCounts({ count }, limits) or {}
  for index, limit in ipairs(limits) do
    if kept[index] and count.limit.rate / count.limit.periodUs >= limit.rate / limit.periodUs then
      return limit
    end
  end
  return nil
end

return SameLimit
