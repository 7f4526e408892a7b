-- Converts the state of a key to changed limits.

local max, min, match, call, now, KINDS, pushBucket, limitOf, readNumbers, drop, entriesName = ...

local function limitsOf(rules)
  local limits = {}
  for rule in string.gmatch(rules, '[^;]+') do
    local limit = limitOf(rule, 0)
    if not limit or #limits == 64 then return nil end
    limits[#limits + 1] = limit
  end
  return limits
end

-- Returns the units in use that another algorithm can take over. Of logs and permits it reads the numbers alone.
local function lastingOf(limit, s, at)
  if limit.kind == 'sl' then return now - s[at + 1] < limit.window and s[at] or 0 end
  if limit.kind == 'cc' or limit.kind == 'bl' or not limit.kind then return 0 end
  if limit.kind == 'cw' then return now < s[at + 2] and s[at + 1] or 0 end
  KINDS[limit.kind].advance(limit, s, at)
  return KINDS[limit.kind].consumed(limit, s, at)
end

-- Takes `units` from a limit whose numbers are 0, even if they exceed its capacity.
local function assume(limit, s, at, units)
  if units == 0 or limit.kind == 'cc' then return end
  KINDS[limit.kind].advance(limit, s, at)
  if limit.kind ~= 'tb' then return KINDS[limit.kind].take(limit, s, at, units) end
  local used = min(units, limit.unitsMax)
  pushBucket(limit, s, at, used, max(limit.capacity, used))
end

local function isSameRule(limit, old) return not limit.name and not old.name and limit.rule == old.rule end

-- The ways in which a limit can continue an earlier one, the best first. Twin of algorithms/limit-base.ts.
local CONTINUES = {
  function(limit, old) return limit.name and limit.name == old.name end,
  function(limit, old, isSamePlace) return isSamePlace and isSameRule(limit, old) end,
  isSameRule,
  function(_, _, isSamePlace) return isSamePlace end,
}

-- Returns, for each limit, the index of the earlier limit whose count it continues; nil if there is none.
local function continuedLimits(before, limits)
  local from, isUsed = {}, {}
  for _, continues in ipairs(CONTINUES) do
    for i = 1, #limits do
      for n = 1, from[i] and 0 or #before do
        if not isUsed[n] and continues(limits[i], before[n], i == n) then
          from[i], isUsed[n] = n, true
          break
        end
      end
    end
  end
  return from
end

-- Gives each limit a copy of the log or the permits of the limit that it continues, or none. Its Redis key may still
-- hold those of a removed limit, or of one that moves too, so all are read first. The old key is left to expire: the
-- caller cannot declare it, and Kvrocks refuses to write an undeclared key.
local function moveEntries(key, before, limits, continued)
  local changed = {}
  for i, limit in ipairs(limits) do
    local from = continued[i]
    local old = limit.entries and from and before[from].rule == limit.rule and key .. ':' .. entriesName(before, from)
    if limit.entries and limit.entries ~= old then
      changed[limit] = not old and {} or limit.kind == 'sl' and call('LRANGE', old, 0, -1)
        or call('ZRANGE', old, 0, -1, 'WITHSCORES')
    end
  end
  for limit, list in pairs(changed) do
    drop(limit.entries)
    if limit.kind == 'sl' then
      for n = 1, #list, 1000 do call('RPUSH', limit.entries, unpack(list, n, min(n + 999, #list))) end
    else
      for n = 1, #list, 2 do call('ZADD', limit.entries, list[n + 1], list[n]) end
    end
  end
end

-- Converts a value written under other rules to the numbers of a key. Units in use stay in use. Returns nil if the
-- value is malformed, and the position after its numbers.
local function carryOver(value, limits, key)
  local rules, position = match(value, '^([%w,;/_+.=-]+)|()')
  local before = rules and limitsOf(rules)
  if not before then return nil end
  local starts, width = {}, 0
  for i = 1, #before do starts[i], width = width + 1, width + before[i].width end
  local numbers = #value >= position - 1 + 8 * width and readNumbers(width, value, position)
  if not numbers then return nil end
  local s, at, continued = {}, 1, continuedLimits(before, limits)
  moveEntries(key, before, limits, continued)
  for i = 1, #limits do
    local limit, from = limits[i], continued[i]
    local kind, old = KINDS[limit.kind], before[from]
    for n = 0, kind.width - 1 do s[at + n] = 0 end
    if old and old.rule == limit.rule then
      for n = 0, kind.width - 1 do s[at + n] = numbers[starts[from] + n] end
    else
      assume(limit, s, at, old and lastingOf(old, numbers, starts[from]) or 0)
    end
    at = at + kind.width
  end
  return s, position + 8 * width
end

return carryOver
