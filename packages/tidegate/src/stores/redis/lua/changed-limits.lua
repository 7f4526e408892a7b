-- Converts the state of a key to other limits, and loses no count. Twin of algorithms/changed-limits.ts.

local ceil, max, min, call, LARGEST, now, kindOf, carryUnits, raiseBucket, drop, SKIP_ALL, nameLimits,
  readCounts, loadAbsent, catchUp, arrive, readNumbers, pack = ...

-- Maximum number of absent counts of a key. Further ones are merged.
local MAX_ABSENT = 16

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

-- Takes units until at least `used` are in use, even beyond the capacity.
local function raise(limit, s, at, used)
  if used == 0 or limit.kind == 'cc' then return end
  local kind = kindOf(limit.kind)
  kind.advance(limit, s, at)
  local missing = used - kind.consumed(limit, s, at)
  if missing <= 0 then return end
  if limit.kind == 'tb' then raiseBucket(limit, s, at, used) else kind.take(limit, s, at, missing) end
end

-- Returns, for each limit, the present count that it continues; nil if there is none.
local function continuedCounts(present, limits)
  local isSingle, from, stays = #present == 1 and #limits == 1, {}, {}
  for i, limit in ipairs(limits) do
    stays[limit.id] = true
    for _, count in ipairs(present) do from[i] = from[i] or count.limit.id == limit.id and count or nil end
  end
  for i, limit in ipairs(limits) do
    for _, count in ipairs(present) do
      local old = count.limit
      if not (from[i] or limit.isOwnRule or old.isOwnRule or stays[old.id]) then
        local _, unnamed = string.gsub(old.id .. limit.id, '/', '')
        if isSingle and unnamed > 0 or unnamed == 1 and old.rule == limit.rule then from[i] = count end
      end
    end
  end
  return from
end

local function withoutStart(limit) return (string.gsub(limit.rule, '^6c[wp],(%l+),[^,]*', '%1')) end

-- Whether both are calendar windows of the same length, with different rules.
local function isMoved(old, limit) return old.rule ~= limit.rule and withoutStart(old) == withoutStart(limit) end

-- Whether a limit continues with a copy of another count.
local function isCopied(limit, other, own)
  if not other or withoutStart(other.limit) ~= withoutStart(limit) then return false end
  if isMoved(other.limit, limit) and endOf(other) <= now then return false end
  return not own or (limit.kind == 'cc' and other.s[1] > own.s[1])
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

-- Sets the absent counts. Of too many, it merges those that expire first, and permits last.
local function setAbsent(extras, absent, merged)
  local function rankOf(count) return count.limit.kind == 'cc' and LARGEST or endOf(count) end
  while #absent > MAX_ABSENT do
    local first = 1
    for i = 2, #absent do
      if rankOf(absent[i]) < rankOf(absent[first]) then first = i end
    end
    local count = table.remove(absent, first)
    local from = count.limit.kind == 'tb' and now or endOf(count)
    merged = { max(mergedUnits(merged), usedOf(count)), max(merged[2], from), max(merged[3], endOf(count)) }
  end
  extras.absent, extras.merged, extras.absentUntil = absent, merged, merged[3]
  for _, count in ipairs(absent) do extras.absentUntil = max(extras.absentUntil, endOf(count)) end
end

-- Converts the value of a state, whose rules begin at `position`, and returns its numbers and the position after them;
-- nil if the value is malformed.
local function carryOver(state, position)
  local counts, after = readCounts(state.value, position, state.key)
  if not counts or #counts == 0 then return nil end
  nameLimits(state.policy)
  local limits, s, isInForce, arrivals = state.limits, {}, {}, ''
  local continued = continuedCounts(counts, limits)
  local absent, merged = loadAbsent(state)
  for _, count in ipairs(absent) do
    if endOf(count) > now then counts[#counts + 1] = count end
  end
  for i, limit in ipairs(limits) do
    local at, before, own, latest, moved, related = #s + 1, continued[i], nil, nil, nil, 0
    for _, count in ipairs(counts) do
      if count.limit.id == limit.id then
        own, latest, related = own or count.id == limit.countId and count, latest or count, related + 1
        moved = moved or isMoved(count.limit, limit) and endOf(count) > now and count
      end
    end
    local copied = isCopied(limit, before, own) and before or isCopied(limit, latest, own) and latest or own or moved
    for n = 1, state.policy.kinds[i].width do s[at + n - 1] = copied and copied.s[n] or 0 end
    if copied and isMoved(copied.limit, limit) then
      kindOf('cw').advance(limit, s, at)
      kindOf('cw').move(limit, s, at)
      if copied.limit.id == limit.id then copied.isReplaced = true end
    end
    if limit.entries then copyEntries(limit, copied and copied.limit.entries) end
    local stored = before and string.sub(state.extras.arrivals, 16 * before.index - 15) or ''
    local arrival = #stored >= 16 and readNumbers(2, stored, 1) or { 0, 0 }
    if not before or before ~= own then
      local hasCaughtUp = before and own and copied == own and catchUp(before, usedOf(before), arrival, limit, s, at)
      local hasThird = (before and before.limit.id ~= limit.id and #counts or related) > (own and 2 or 1)
      if not hasCaughtUp or hasThird then
        if latest and latest ~= copied then carryUnits(latest, usedOf(latest), limit, s, at, hasThird) end
        if before and before ~= copied and before ~= latest then
          carryUnits(before, usedOf(before), limit, s, at, hasThird)
        end
      end
      if not own then raise(limit, s, at, mergedUnits(merged)) end
      arrival = arrive(limit, s, at)
    end
    arrivals = arrivals .. pack('<dd', unpack(arrival))
    isInForce[limit.countId] = true
  end
  absent = {}
  for _, count in ipairs(counts) do
    if not isInForce[count.id] and not count.isReplaced and endOf(count) > now then absent[#absent + 1] = count end
  end
  state.extras.arrivals = #absent > 0 and arrivals or ''
  setAbsent(state.extras, absent, merged)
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

-- Converts a receipt of an earlier layout to the limits of a policy, as giveBack() takes it.
local function carryReceipt(layout, policy, cost, marks, lacking)
  nameLimits(policy)
  local limits = policy.limits
  local continued, newMarks, newLacking = continuedCounts(layout.counts, limits), {}, {}
  for i, limit in ipairs(limits) do
    local from = continued[i]
    from = from and withoutStart(from.limit) == withoutStart(limit) and from
    newMarks[i] = from and marks[from.index] or 0
    if newMarks[i] > 0 and isMoved(from.limit, limit) then newMarks[i] = -newMarks[i] end
    newLacking[i] = not from and cost or lacking and lacking[from.index] or 0
  end
  return newMarks, newLacking
end

return carryOver, parseLayout, carryReceipt
