-- Carries the units of a count to a limit with another rule, with their age. Twin of algorithms/carried-units.ts and
-- returning-limits.ts, which explain the steps.

local ceil, floor, max, min, unpackNumbers, now, LARGEST, kindOf, unitsMax, overdraw, eachOldest, pushEntry,
  MAX_COUNT = ...

local MAX_BATCHES = 32

local function unitUsOf(limit) return limit.period / limit.units end

local function lifeUsOf(limit, s, at, units)
  if limit.kind == 'tb' then return ceil(units * unitUsOf(limit)) end
  if limit.kind == 'cw' then return s[at + 2] - s[at] end
  return limit.kind == 'sw' and 2 * limit.window or limit.window
end

-- Returns the spans, each a list of batches with `from` and `to`, and a list of all their batches.
local function readSpans(limit, s, used, capacity, maxSpread)
  local spans, batches, start, window = {}, {}, s[1], limit.window
  local function open(from, to) spans[#spans + 1] = { from = min(from, now), to = to or LARGEST } end
  local function add(units, time, life)
    if units <= 0 or time + life <= now then return end
    batches[#batches + 1] = { units = units, time = min(time, now), ends = time + life }
    table.insert(spans[#spans], batches[#batches])
  end
  local function spread(units, from, length, life)
    local size = max(ceil(units / MAX_BATCHES), 1)
    for done = 0, units - 1, size do add(min(size, units - done), from + floor(done * length / units), life) end
  end
  if limit.kind == 'tb' then
    local fill = ceil(capacity * unitUsOf(limit))
    open(now - fill)
    spread(used, max(start - ceil((used - 1) * unitUsOf(limit)), now + 1) - fill, used * unitUsOf(limit), fill)
  elseif limit.kind == 'sl' then
    for _, entry in ipairs(redis.pcall('LRANGE', limit.entries, 0, -1)) do
      local time, units = unpackNumbers('<dd', entry)
      open(time, time)
      add(units, time, window)
    end
    -- The caller cannot declare the key of an earlier log, so some servers reject it. The numbers have its two ends.
    if #spans == 0 then
      open(s[3])
      spread(used, s[3], s[2] - s[3], window)
    end
  elseif limit.kind == 'sw' then
    for from = start - window, start, window do
      local units = from == start and s[2] or s[3]
      open(from, from + window - 1)
      add(units - maxSpread, from, window)
      spread(min(units, maxSpread), from, min(max(now - from, 0), window), window)
    end
  else
    local length, earlier, earlierEnd = window or s[3] - start, s[5] or 0, s[6] or 0
    local first = earlier > 0 and min(earlierEnd - length, start) or start
    open(first)
    add(earlier, first, earlierEnd - first)
    add(s[2] - earlier, start, length)
  end
  return spans, batches
end

local function unitsSince(batches, from)
  local sum = 0
  for _, batch in ipairs(batches) do
    if batch.time >= from then sum = sum + batch.units end
  end
  return sum
end

local function raiseLog(limit, s, at, span)
  if s[at + 1] > span.to then return end
  local known = s[at + 1] >= span.from and s[at] or 0
  if known > 0 then
    eachOldest(limit, function(time, units)
      if time >= span.from then return true end
      known = known - units
    end)
  end
  for _, batch in ipairs(span) do
    if batch.time > now - limit.window then
      if batch.units > known then pushEntry(limit, s, at, batch.units - known, batch.time) end
      known = max(known - batch.units, 0)
    end
  end
end

local function raiseBucket(limit, s, at, level)
  local units = min(level, unitsMax(limit))
  if units * unitUsOf(limit) <= max(s[at] - now, 0) then return end
  s[at] = 0
  overdraw(limit, s, at, ceil(units), ceil(units))
  s[at] = s[at] - floor((ceil(units) - units) * unitUsOf(limit) + 0.5)
end

local function raiseBySpans(limit, s, at, spans, batches, maxAdded)
  if limit.kind == 'sl' then
    for _, span in ipairs(spans) do raiseLog(limit, s, at, span) end
  elseif limit.kind == 'tb' then
    local level, since = 0, 0
    for n = #batches, 1, -1 do
      since = since + batches[n].units
      level = max(level, since - (now - batches[n].time) / unitUsOf(limit))
    end
    raiseBucket(limit, s, at, level)
  else
    for n = limit.grid == 1 and s[at + 1] == 0 and #batches or 0, 1, -1 do
      if batches[n].units > 0 and batches[n].time > now - limit.window then s[at] = batches[n].time end
    end
    local start = min(s[at], now)
    local present = unitsSince(batches, start)
    local added = max(min(present - s[at + 1], maxAdded), 0)
    s[at + 1] = s[at + 1] + added
    if limit.kind ~= 'sw' then return end
    local inUse = s[at + 2] == 0 and unitsSince(batches, now - limit.window + 1) - present or 0
    local scaled = floor(inUse * limit.window / (start + limit.window - now))
    local previous = max(unitsSince(batches, start - limit.window) - present, scaled)
    s[at + 2] = s[at + 2] + max(min(previous - s[at + 2], maxAdded - added), 0)
  end
end

local function levelOf(limit, s, at) return max(s[at] - now, 0) / unitUsOf(limit) end

-- Returns the present time, and the units of the bucket, window or log entry that a charge would now raise.
local function arrive(limit, s, at)
  if limit.kind == 'cc' then return { now, 0 } end
  if limit.kind == 'tb' then return { now, levelOf(limit, s, at) } end
  if limit.kind == 'sl' then
    local newest = s[at + 1] == now and not limit.skip and redis.call('LINDEX', limit.entries, -1)
    return { now, newest and select(2, unpackNumbers('<dd', newest)) or 0 }
  end
  if limit.kind == 'sw' then kindOf('sw').advance(limit, s, at) end
  return { now, s[at + 1] }
end

-- Returns pairs of a time and units.
local function readGains(count, used, since, carried)
  local limit, s, gains = count.limit, { unpack(count.s) }, {}
  if limit.kind == 'tb' then
    local left = carried - (now - since) / unitUsOf(limit)
    return { { since, left > 0 and floor(levelOf(limit, s, 1) - left + 0.5) or used } }
  end
  local function add(time, units)
    gains[#gains + 1] = time <= since and { since, units - carried } or { min(time, now), units }
  end
  if limit.kind == 'sl' then
    local _, batches = readSpans(limit, s, used)
    for _, batch in ipairs(batches) do
      if batch.time >= since then add(batch.ends - limit.window, batch.units) end
    end
    return gains
  end
  if limit.kind == 'sw' then
    kindOf('sw').advance(limit, s, 1)
    if s[1] > since then add(s[1] - limit.window, s[3]) end
  end
  add(s[1], s[2])
  return gains
end

-- Charges a limit with the units that its replacement has gained. Returns false if it may lack some afterwards.
local function catchUp(replacement, used, arrival, limit, s, at)
  local since, carried = unpack(arrival)
  if used == 0 or since == 0 or since > now or limit.kind == 'cc' then return false end
  kindOf(limit.kind).advance(limit, s, at)
  local areBuckets = limit.kind == 'tb' and replacement.limit.kind == 'tb'
  local gains = areBuckets and { { since, used - ceil(carried) } } or readGains(replacement, used, since, carried)
  for _, gain in ipairs(gains) do
    local time, units = unpack(gain)
    if units > 0 then
      if limit.kind == 'tb' then raiseBucket(limit, s, at, levelOf(limit, s, at) + units)
      elseif limit.kind == 'sl' then pushEntry(limit, s, at, units, time)
      elseif time >= s[at] then s[at + 1] = s[at + 1] + units
      elseif limit.kind == 'sw' then s[at + 2] = s[at + 2] + units
      end
    end
  end
  return not areBuckets
end

-- Raises a state to the `used` units of another count.
local function carryUnits(count, used, limit, s, at, hasThird)
  if used == 0 or limit.kind == 'cc' then return end
  kindOf(limit.kind).advance(limit, s, at)
  local old, numbers = count.limit, { unpack(count.s) }
  local isBucket = old.kind == 'tb'
  if old.kind ~= 'sl' and old.kind ~= 'cw' then kindOf(old.kind).advance(old, numbers, 1) end
  local capacity = isBucket and floor(numbers[2] / old.units) or old.storedCapacity
  local spans, batches = readSpans(old, numbers, used, capacity, limit.capacity)
  for _ = 1, limit.grid == 1 and old.kind == 'sw' and numbers[2] > 0 and #spans[1] or 0 do table.remove(batches, 1) end
  if not (limit.grid == 1 and isBucket) then raiseBySpans(limit, s, at, spans, batches, MAX_COUNT) end
  if old.kind == 'sl' then return end

  local isAligned = limit.kind ~= 'tb' and limit.kind ~= 'sl' and limit.grid ~= 1
  local coversBucket = isBucket and isAligned and lifeUsOf(limit, s, at, 0) >= floor(capacity * unitUsOf(old))
  local spare = (coversBucket or hasThird) and 0 or max(capacity - limit.capacity, 0)
  if isBucket and limit.kind == 'tb' then
    local level = min(used, (numbers[1] - now) / unitUsOf(old))
    return raiseBucket(limit, s, at, unitUsOf(limit) < unitUsOf(old) and level - spare or level)
  end
  local left = max(used - spare, 0)
  local life = isBucket and isAligned and 0 or lifeUsOf(limit, s, at, left)
  for _, batch in ipairs(batches) do
    local ends = isBucket and limit.grid == 1 and numbers[1] or batch.ends
    batch.units, batch.time = min(batch.units, left), min(max(batch.time, ends - life), now)
    left = left - batch.units
  end
  raiseBySpans(limit, s, at, spans, batches, used - spare - kindOf(limit.kind).consumed(limit, s, at))
end

return catchUp, carryUnits, raiseBucket, arrive
