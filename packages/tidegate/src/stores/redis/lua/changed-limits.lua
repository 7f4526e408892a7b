-- Converts the state of a key to other limits. Twin of algorithms/changed-limits.ts, which has the rule.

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
  if limit.kind == 'sl' then return now - s[2] < limit.window and s[1] or 0 end
  if limit.kind == 'cc' or not limit.kind then return 0 end
  if limit.kind == 'cw' then return (now < s[3] and s[2] - s[5] or 0) + (now < s[6] and s[5] or 0) end
  kindOf(limit.kind).advance(limit, s, 1)
  return kindOf(limit.kind).consumed(limit, s, 1)
end

local function mergedUnits(merged)
  local units, from, ends = unpack(merged)
  if now >= ends then return 0 end
  return now <= from and units or ceil(units * ((ends - now) / (ends - from)))
end

-- Limits of one family differ only in their numbers, so they can share a count.
local function familyOf(limit)
  if limit.kind == 'tb' then return 'bucket' end
  if limit.kind == 'sw' or limit.kind == 'sl' then return limit.window end
  return limit.kind == 'cw' and kindOf('cw').impliedId(limit.rule) or limit.rule
end

-- Whether units return under both limits in the same time. Only buckets have a period and units.
local function hasSamePace(a, b) return familyOf(a) == familyOf(b) and a.period == b.period and a.units == b.units end

-- Returns, for each limit, the present count that it keeps; nil if there is none. Twin: algorithms/same-limit.ts.
local function keptCounts(present, limits)
  -- Permits are a unit of their own. `ofUnit` counts the limits of both lists: true for permits, false for the others.
  local from, stays, ofUnit = {}, {}, {}
  for i = 1, #present + #limits do
    local isPermits = (limits[i] or present[i - #limits].limit).kind == 'cc'
    ofUnit[isPermits] = (ofUnit[isPermits] or 0) + 1
  end
  for i, limit in ipairs(limits) do
    stays[limit.id] = true
    for _, count in ipairs(present) do from[i] = from[i] or count.limit.id == limit.id and count or nil end
  end
  for i, limit in ipairs(limits) do
    for _, count in ipairs(present) do
      local old = count.limit
      if not (from[i] or limit.isOwnRule or old.isOwnRule or stays[old.id]) then
        local _, unnamed = string.gsub(old.id .. limit.id, '/', '')
        local isOnly = (old.kind == 'cc') == (limit.kind == 'cc') and ofUnit[old.kind == 'cc'] == 2
        if isOnly and unnamed > 0 or unnamed == 1 and hasSamePace(old, limit) then from[i] = count end
      end
    end
    if from[i] and familyOf(from[i].limit) ~= familyOf(limit) then from[i] = nil end
  end
  return from
end

-- Gives a limit a copy of the log or the permits in the Redis key `from`, or else none: its own Redis key may still
-- hold those of a count that was reset or merged.
local function copyEntries(limit, from)
  if from == limit.entries then return end
  if limit.skip then
    limit.entries, limit.skip = from or limit.entries, from and 0 or SKIP_ALL
    return
  end
  local list = not from and {} or limit.kind == 'sl' and call('LRANGE', from, 0, -1)
    or call('ZRANGE', from, 0, -1, 'WITHSCORES')
  drop(limit.entries)
  limit.renewed = true
  if limit.kind == 'sl' then
    for n = 1, #list, 1000 do call('RPUSH', limit.entries, unpack(list, n, min(n + 999, #list))) end
  else
    for n = 1, #list, 2 do call('ZADD', limit.entries, list[n + 1], list[n]) end
  end
end

-- Fills the empty state of a limit with a count of its family.
local function continueCount(count, limit, s, at)
  local old = count.limit
  if old.rule == limit.rule or limit.kind == 'cw' then
    for n = 1, #count.s do s[at + n - 1] = count.s[n] end
  end
  if old.rule == limit.rule then return end
  if limit.kind == 'tb' then setLevel(limit, s, at, levelOf(old, count.s))
  elseif limit.kind == 'sw' then fillWindow(limit, s, at, entriesOf(old, count.s))
  elseif limit.kind == 'sl' then fillLog(limit, s, at, newestWindow(count.s))
  elseif limit.kind == 'cw' then
    kindOf('cw').advance(limit, s, at)
    kindOf('cw').move(limit, s, at)
  end
end

-- Returns the count with which a limit goes on, if any, and marks the counts that end with that.
local function claimCount(counts, previous, limit)
  if previous and previous.id == limit.countId then
    previous.isClaimed = true
    return previous
  end
  local fullest
  for _, count in ipairs(counts) do
    local isOwn = count == previous or count.limit.id == limit.id and familyOf(count.limit) == familyOf(limit)
    if isOwn and endOf(count) > now then
      count.isClaimed = count.limit.id == limit.id
      if not fullest or usedOf(count) > usedOf(fullest) then fullest = count end
    end
  end
  if fullest and limit.kind == 'tb' and fullest.limit.rule ~= limit.rule and usedOf(fullest) > limit.capacity then
    fullest.isClaimed = false
  end
  return fullest
end

-- Sets the inactive counts. Of too many, it merges those that expire first, and permits last.
local function setInactive(metadata, inactive, merged)
  local function rankOf(count) return count.limit.kind == 'cc' and LARGEST or endOf(count) end
  while #inactive > MAX_INACTIVE do
    local first = 1
    for i = 2, #inactive do
      if rankOf(inactive[i]) < rankOf(inactive[first]) then first = i end
    end
    local count = table.remove(inactive, first)
    local from = count.limit.kind == 'tb' and now or endOf(count)
    merged = { max(mergedUnits(merged), usedOf(count)), max(merged[2], from), max(merged[3], endOf(count)) }
  end
  metadata.inactive, metadata.merged, metadata.inactiveUntil = inactive, merged, merged[3]
  for _, count in ipairs(inactive) do metadata.inactiveUntil = max(metadata.inactiveUntil, endOf(count)) end
end

-- Converts the value of a state, whose rules begin at `position`, and returns its numbers and the position after them;
-- nil if the value is malformed.
local function carryOver(state, position)
  local counts, after = readCounts(state.value, position, state.key)
  if not counts or #counts == 0 then return nil end
  nameLimits(state.policy)
  local s, kept = {}, keptCounts(counts, state.limits)
  local inactive, merged = loadInactive(state)
  for _, count in ipairs(inactive) do counts[#counts + 1] = count end
  for i, limit in ipairs(state.limits) do
    local kind, at, count = state.policy.kinds[i], #s + 1, claimCount(counts, kept[i], limit)
    for n = 1, kind.width do s[at + n - 1] = 0 end
    if limit.entries then copyEntries(limit, count and count.limit.entries) end
    if count then
      continueCount(count, limit, s, at)
    elseif mergedUnits(merged) > 0 and limit.kind ~= 'cc' then
      kind.advance(limit, s, at)
      kind.take(limit, s, at, min(mergedUnits(merged), limit.capacity))
    end
  end
  inactive = {}
  for _, count in ipairs(counts) do
    if not count.isClaimed and endOf(count) > now then inactive[#inactive + 1] = count end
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

local function carryMark(old, mark, limit)
  if not hasSamePace(old, limit) then return NEVER end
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
