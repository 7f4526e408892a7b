-- The token bucket in Redis, and without limit.isBucket the leaky bucket. Twin of arithmetic.ts.

local ceil, floor, max, min, now, NEVER = ...

local MAX_EXACT = 2 ^ 52
local MAX_FILL_US = 36500 * 86400000000
-- Twins of those in leaky-bucket/arithmetic.ts.
local FAST_US = 100000
local LEAD_US = 5000

-- Returns the most units in use that a state can hold.
local function unitsMax(limit)
  return max(limit.capacity, min(floor(MAX_EXACT / limit.units), floor(MAX_FILL_US / (limit.period / limit.units))))
end

local function consumedOfBucket(limit, s, at)
  local untilFullUs, rest = s[at] - now, s[at + 1] % limit.units
  if untilFullUs < 0 then
    return 0
  end
  if limit.part == 0 then
    return ceil(untilFullUs / limit.whole)
  end
  -- The fewest units that take this long to return. The estimate may be rounded up, so the search begins below it.
  local used = max(ceil((untilFullUs + rest / limit.units) / (limit.period / limit.units)) - 4, -1)
  repeat
    used = used + 1
    local product = used * limit.part
    local usedPart = product % limit.units
    local usedUs = used * limit.whole + (product - usedPart) / limit.units
  until usedUs > untilFullUs or (usedUs == untilFullUs and usedPart >= rest)
  return used
end

local function takeBucket(limit, s, at, units)
  if s[at] < now then
    s[at], s[at + 1] = now, 0
  end
  local product = units * limit.part + s[at + 1] % limit.units
  local part = product % limit.units
  s[at] = s[at] + units * limit.whole + (product - part) / limit.units
  s[at + 1] = limit.capacity * limit.units + part
end

-- Takes units, even beyond the capacity. `used` is the number of units in use after that.
local function overdraw(limit, s, at, units, used)
  takeBucket(limit, s, at, units)
  s[at + 1] = s[at + 1] + max(used - limit.capacity, 0) * limit.units
end

-- Returns the units in use, with the fraction of a partly refilled one.
local function levelOf(limit, s)
  local tat, ceilingAndRest, units = s[1], s[2], limit.units
  return min(((tat - now) * units + ceilingAndRest % units) / limit.period, floor(ceilingAndRest / units))
end

-- Sets the units in use of an empty state, up to the capacity.
local function setLevel(limit, s, at, level)
  local units = min(ceil(level), limit.capacity)
  takeBucket(limit, s, at, units)
  s[at] = s[at] - floor(max(units - level, 0) * limit.period / limit.units + 0.5)
end

-- Returns the us until a waiter may take its slot in a leaky bucket.
local function waitForSlot(limit, s, at, cost)
  local delay = s[at] - now + (s[at + 1] % limit.units > 0 and 1 or 0)
  return max(delay - (cost * limit.whole < FAST_US and LEAD_US or 0), 0)
end

local function tokenBucket()
  return {
    width = 2,
    arity = 3,
    -- `units` is false for one unit.
    create = function(capacity, period, units)
      local part, whole = 0, period
      if units then
        part, whole = period % units, (period - period % units) / units
      else
        units = 1
      end
      return { kind = 'tb', capacity = capacity, period = period, units = units, whole = whole, part = part }
    end,
    decode = function(rule, numbersIn)
      return numbersIn(rule, '^[tl]b,(%d+),(%d+),%d+$')
    end,
    advance = function(limit, s, at)
      local untilFullUs = s[at] - now
      local b, units = s[at + 1], limit.units
      -- As in `wait`, the first test spares most calls the exact one.
      if untilFullUs < (b / units - 2) * limit.whole or untilFullUs < 0 then
        return
      end
      local rest = b % units
      local ceiling = (b - rest) / units
      local product = ceiling * limit.part
      local part = product % units
      local maxUs = ceiling * limit.whole + (product - part) / units
      if untilFullUs > maxUs or (untilFullUs == maxUs and rest > part) then
        s[at], s[at + 1] = now + maxUs, ceiling * units + part
      end
    end,
    wait = function(limit, s, at, cost)
      local spare, untilFullUs = limit.capacity - cost, s[at] - now
      if spare < 0 then
        return NEVER
      end
      if untilFullUs < spare * limit.whole or cost == 0 then
        return 0
      end
      local product = spare * limit.part
      local sparePart = product % limit.units
      local spareUs = spare * limit.whole + (product - sparePart) / limit.units
      local more = 0
      if s[at + 1] % limit.units > sparePart then
        more = 1
      end
      local wait = untilFullUs - spareUs + more
      return wait > 0 and wait or 0
    end,
    take = takeBucket,
    charge = function(limit, s, at, units)
      local used = consumedOfBucket(limit, s, at)
      local charged = min(units, min(2 * limit.capacity, unitsMax(limit)) - used)
      if charged > 0 then
        overdraw(limit, s, at, charged, used + charged)
      end
    end,
    give = function(limit, s, at, units, mark, isUndone)
      if not (limit.isBucket or isUndone and mark == s[at] and limit.whole > 0) then
        return
      end
      local given = units <= limit.capacity and units or min(units, unitsMax(limit))
      local per, before, b = limit.units, s[at], s[at + 1]
      local product = given * limit.part
      local part = product % per
      local whole = given * limit.whole + (product - part) / per
      if whole >= mark - now then
        whole, part = mark > now and mark - now or 0, 0
      end
      local borrowed = b % per < part and 1 or 0
      local tat = before - whole - borrowed
      if tat < now then
        s[at], s[at + 1] = 0, 0
        return before > now and before - now + 1 or 0
      end
      s[at], s[at + 1] = tat, b + borrowed * per - part
      return before - tat + (part > 0 and 1 or 0)
    end,
    consumed = consumedOfBucket,
    unusedFrom = function(limit, s, at)
      return s[at + 1] % limit.units > 0 and s[at] + 1 or s[at]
    end,
  }
end

return tokenBucket, levelOf, setLevel, waitForSlot
