-- Converts the state of a key to other limits. Twin of algorithms/changed-limits.ts, which has the cases.
--
-- A count has its `limit` and its numbers `s`. `merged` is { units, from, ends }, as MergedCount in metadata.ts.
--
--   limit.kind     tb bucket, fw, sw and cw fixed, sliding and calendar window, sl sliding log, cc concurrency
--   limit.id       its name, or else its unit and period
--   limit.rule     its algorithm with its window or rate. Under equal rules, the numbers mean the same
--   count.id       the id with the rule, as stored. A limit has it as `countId`
--   limit.entries  the Redis key of its log or permits. In a peek, `skip` is set, and that key must not change

-- stylua: ignore
local ceil, max, min, call, LARGEST, NEVER, now, kindOf, drop, SKIP_ALL, nameLimits, readCounts, loadInactive, levelOf,
  setLevel, newestWindow, fillWindow, entriesOf, fillLog = ...

-- Maximum number of inactive counts of a key. Further ones are merged.
local MAX_INACTIVE = 16

-- Returns the instant from which a count is as if never used. The kinds of later versions are dropped.
local function endOf(count)
  local limit = count.limit
  return limit.kind and max(kindOf(limit.kind).unusedFrom(limit, count.s, 1), now) or now
end

-- Returns the units in use that another limit can take over. Of logs and permits it reads the numbers alone.
local function usedOf(count)
  local limit, s = count.limit, { unpack(count.s) }
  if limit.kind == 'sl' then
    local units, newestAt = unpack(s)
    return now - newestAt < limit.window and units or 0
  end
  if limit.kind == 'cc' or not limit.kind then
    return 0
  end
  if limit.kind == 'cw' then
    local _, units, ends, _, earlier, earlierEnds = unpack(s)
    return (now < ends and units - earlier or 0) + (now < earlierEnds and earlier or 0)
  end
  kindOf(limit.kind).advance(limit, s, 1)
  return kindOf(limit.kind).consumed(limit, s, 1)
end

local function mergedUnits(merged)
  local units, from, ends = unpack(merged)
  if now >= ends then
    return 0
  end
  return now <= from and units or ceil(units * ((ends - now) / (ends - from)))
end

-- Limits of one family differ only in their numbers, so they can share a count.
local function familyOf(limit)
  if limit.kind == 'tb' then
    return 'bucket'
  end
  if limit.kind == 'sw' or limit.kind == 'sl' then
    return limit.window
  end
  return limit.kind == 'cw' and kindOf('cw').impliedId(limit.rule) or limit.rule
end

-- Whether units return under both limits in the same time. Only buckets have a period and units.
local function hasSamePace(a, b)
  return familyOf(a) == familyOf(b) and a.period == b.period and a.units == b.units
end

-- The limits of a state all have one unit, so only permits differ.
local function unitOf(limit)
  return limit.kind == 'cc' and 'permits' or ''
end

local function hasName(limit)
  return not string.find(limit.id, '/', 1, true)
end

-- Twin of algorithms/same-limit.ts. `uses` counts how often each id and each unit is in the old and the new list.
local function isSameLimit(old, limit, uses)
  if old.id == limit.id then
    return true
  end
  if uses.ids[old.id] > 1 or uses.ids[limit.id] > 1 then
    return false
  end
  if unitOf(old) ~= unitOf(limit) or old.isOwnRule or limit.isOwnRule then
    return false
  end
  if hasName(old) and hasName(limit) then
    return false
  end
  if (hasName(old) or hasName(limit)) and hasSamePace(old, limit) then
    return true
  end
  return uses.units[unitOf(limit)] == 2
end

-- Returns, for each limit, the active count that it keeps; nil if there is none.
local function keptCounts(active, limits)
  local kept, uses = {}, { ids = {}, units = {} }
  local function addUse(limit)
    uses.ids[limit.id] = (uses.ids[limit.id] or 0) + 1
    uses.units[unitOf(limit)] = (uses.units[unitOf(limit)] or 0) + 1
  end
  for _, count in ipairs(active) do
    addUse(count.limit)
  end
  for _, limit in ipairs(limits) do
    addUse(limit)
  end
  for i, limit in ipairs(limits) do
    for _, count in ipairs(active) do
      if isSameLimit(count.limit, limit, uses) then
        if familyOf(count.limit) == familyOf(limit) then
          kept[i] = count
        end
        break
      end
    end
  end
  return kept
end

-- Gives a limit a copy of the log or the permits in the Redis key `from`, or else none: its own Redis key may still
-- hold those of a count that was reset or merged.
local function copyEntries(limit, from)
  if from == limit.entries then
    return
  end
  if limit.skip then
    limit.entries, limit.skip = from or limit.entries, from and 0 or SKIP_ALL
    return
  end
  local list = not from and {}
    or limit.kind == 'sl' and call('LRANGE', from, 0, -1)
    or call('ZRANGE', from, 0, -1, 'WITHSCORES')
  drop(limit.entries)
  limit.renewed = true
  if limit.kind == 'sl' then
    for n = 1, #list, 1000 do
      call('RPUSH', limit.entries, unpack(list, n, min(n + 999, #list)))
    end
  else
    for n = 1, #list, 2 do
      call('ZADD', limit.entries, list[n + 1], list[n])
    end
  end
end

-- Fills the empty state of a limit with a count of its family.
local function continueCount(count, limit, s, at)
  local old = count.limit
  if old.rule == limit.rule or limit.kind == 'cw' then
    for n = 1, #count.s do
      s[at + n - 1] = count.s[n]
    end
  end
  if old.rule == limit.rule then
    return
  end
  if limit.kind == 'tb' then
    setLevel(limit, s, at, levelOf(old, count.s))
  elseif limit.kind == 'sw' then
    fillWindow(limit, s, at, entriesOf(old, count.s))
  elseif limit.kind == 'sl' then
    fillLog(limit, s, at, newestWindow(count.s))
  elseif limit.kind == 'cw' then
    kindOf('cw').advance(limit, s, at)
    kindOf('cw').move(limit, s, at)
  end
end

-- Whether a new bucket is too small for a count.
local function overflows(count, limit)
  return limit.kind == 'tb' and count.limit.rule ~= limit.rule and usedOf(count) > limit.capacity
end

-- Returns the count that a limit continues, if any: the previous one if it fits as it is, or else the fullest of its
-- own. Sets `isReplaced` in the counts that need not stay as inactive ones.
local function chooseCount(counts, previous, limit)
  if previous and previous.id == limit.countId then
    previous.isReplaced = true
    return previous
  end
  local candidates, fullest = {}, nil
  for _, count in ipairs(counts) do
    local isOwn = count == previous or count.limit.id == limit.id and familyOf(count.limit) == familyOf(limit)
    if isOwn and endOf(count) > now then
      candidates[#candidates + 1] = count
      if not fullest or usedOf(count) > usedOf(fullest) then
        fullest = count
      end
    end
  end
  for _, count in ipairs(candidates) do
    count.isReplaced = count.limit.id == limit.id and not (count == fullest and overflows(count, limit))
  end
  return fullest
end

-- Sets the inactive counts. Of too many, it merges those that expire first, and permits last.
local function setInactive(metadata, inactive, merged)
  local function rankOf(count)
    return count.limit.kind == 'cc' and LARGEST or endOf(count)
  end
  while #inactive > MAX_INACTIVE do
    local first = 1
    for i = 2, #inactive do
      if rankOf(inactive[i]) < rankOf(inactive[first]) then
        first = i
      end
    end
    local count = table.remove(inactive, first)
    local from = count.limit.kind == 'tb' and now or endOf(count)
    merged = { max(mergedUnits(merged), usedOf(count)), max(merged[2], from), max(merged[3], endOf(count)) }
  end
  metadata.inactive, metadata.merged, metadata.inactiveUntil = inactive, merged, merged[3]
  for _, count in ipairs(inactive) do
    metadata.inactiveUntil = max(metadata.inactiveUntil, endOf(count))
  end
end

-- Converts the value of a state, whose rules begin at `position`, and returns its numbers and the position after them;
-- nil if the value is malformed.
local function carryOver(state, position)
  local counts, after = readCounts(state.value, position, state.key)
  if not counts or #counts == 0 then
    return nil
  end
  nameLimits(state.policy)
  local s, kept = {}, keptCounts(counts, state.limits)
  local inactive, merged = loadInactive(state)
  for _, count in ipairs(inactive) do
    counts[#counts + 1] = count
  end
  for i, limit in ipairs(state.limits) do
    local kind, at, count = state.policy.kinds[i], #s + 1, chooseCount(counts, kept[i], limit)
    for n = 1, kind.width do
      s[at + n - 1] = 0
    end
    if limit.entries then
      copyEntries(limit, count and count.limit.entries)
    end
    if count then
      continueCount(count, limit, s, at)
    elseif mergedUnits(merged) > 0 and limit.kind ~= 'cc' then
      kind.advance(limit, s, at)
      kind.take(limit, s, at, min(mergedUnits(merged), limit.capacity))
    end
  end
  inactive = {}
  for _, count in ipairs(counts) do
    if not count.isReplaced and endOf(count) > now then
      inactive[#inactive + 1] = count
    end
  end
  setInactive(state.metadata, inactive, merged)
  return s, after
end

-- Returns the layout of earlier rules, as a policy has it, and their empty counts; nil if they are malformed.
local function parseLayout(rules)
  local counts = readCounts(rules .. '|' .. string.rep('\0', 8 * 64), 1, '')
  local layout = { counts = counts, limits = {}, marks = {}, width = 0 }
  for i, count in ipairs(counts or {}) do
    local limit = count.limit
    layout.limits[i] = limit
    layout.marks[i] = layout.width + 1 + (limit.kind and kindOf(limit.kind).mark or 0)
    layout.width = layout.width + limit.width
  end
  return counts and layout
end

-- A mark tells a refund when its units were taken. It is void at another pace, and negated if a calendar has moved.
local function carryMark(old, mark, limit)
  if not hasSamePace(old, limit) then
    return NEVER
  end
  return limit.kind == 'cw' and old.rule ~= limit.rule and -mark or mark
end

-- Converts a receipt of an earlier layout to the limits of a policy, as giveBack() takes it.
local function carryReceipt(layout, policy, cost, marks, lacking)
  nameLimits(policy)
  local limits = policy.limits
  local kept, newMarks, newLacking = keptCounts(layout.counts, limits), {}, {}
  for i, limit in ipairs(limits) do
    local from = kept[i]
    newMarks[i] = from and carryMark(from.limit, marks[from.index], limit) or 0
    newLacking[i] = not from and cost or lacking and lacking[from.index] or 0
  end
  return newMarks, newLacking
end

return carryOver, parseLayout, carryReceipt
