-- The token bucket in Redis, and with limit.queues the leaky bucket. Twin of arithmetic.ts.

local ceil, floor, max, min, now, NEVER, MAKE, KINDS = ...

local MAX_EXACT = 2 ^ 52
local MAX_FILL_US = 36500 * 86400000000

local function tokenBucket(capacity, period, units)
  local part = period % units
  local whole = (period - part) / units
  local exact = min(floor(MAX_EXACT / units), floor(MAX_FILL_US / (period / units)))
  return {
    kind = 'tb', capacity = capacity, period = period, units = units, whole = whole, part = part,
    unitsMax = max(capacity, exact),
  }
end

local function covers(limit, used, untilFullUs, part)
  local product = used * limit.part
  local usedPart = product % limit.units
  local usedUs = used * limit.whole + (product - usedPart) / limit.units
  return usedUs > untilFullUs or (usedUs == untilFullUs and usedPart >= part)
end

local function pushBucket(limit, s, at, units, ceiling)
  local a, b = s[at], s[at + 1]
  if a < now then a, b = now, 0 end
  local per = limit.units
  local product = units * limit.part + b % per
  local part = product % per
  s[at], s[at + 1] = a + units * limit.whole + (product - part) / per, ceiling * per + part
end

function MAKE.tb()
  return {
    width = 2,
    advance = function(limit, s, at)
      local untilFullUs = s[at] - now
      if untilFullUs < 0 then return end
      local b, units = s[at + 1], limit.units
      local rest = b % units
      local ceiling = (b - rest) / units
      local product = ceiling * limit.part
      local part = product % units
      local most = ceiling * limit.whole + (product - part) / units
      if untilFullUs > most or (untilFullUs == most and rest > part) then
        s[at], s[at + 1] = now + most, ceiling * units + part
      end
    end,
    wait = function(limit, s, at, cost)
      local spare = limit.capacity - cost
      if spare < 0 then return NEVER end
      if cost == 0 then return 0 end
      local untilFullUs = s[at] - now
      if untilFullUs < 0 then return 0 end
      local product = spare * limit.part
      local sparePart = product % limit.units
      local spareUs = spare * limit.whole + (product - sparePart) / limit.units
      local more = 0
      if s[at + 1] % limit.units > sparePart then more = 1 end
      local wait = untilFullUs - spareUs + more
      return wait > 0 and wait or 0
    end,
    take = function(limit, s, at, units) pushBucket(limit, s, at, units, limit.capacity) end,
    charge = function(limit, s, at, units)
      local used = KINDS.tb.consumed(limit, s, at)
      local charged = min(units, min(2 * limit.capacity, limit.unitsMax) - used)
      if charged > 0 then pushBucket(limit, s, at, charged, max(limit.capacity, used + charged)) end
    end,
    give = function(limit, s, at, units, mark)
      if limit.queues then return end
      local given, per, before, b = units < limit.unitsMax and units or limit.unitsMax, limit.units, s[at], s[at + 1]
      local product = given * limit.part
      local part = product % per
      local whole = given * limit.whole + (product - part) / per
      if whole >= mark - now then whole, part = mark > now and mark - now or 0, 0 end
      local borrowed = b % per < part and 1 or 0
      local tat = before - whole - borrowed
      if tat < now then
        s[at], s[at + 1] = 0, 0
        return before > now and before - now + 1 or 0
      end
      s[at], s[at + 1] = tat, b + borrowed * per - part
      return before - tat + (part > 0 and 1 or 0)
    end,
    consumed = function(limit, s, at)
      local untilFullUs, rest = s[at] - now, s[at + 1] % limit.units
      if untilFullUs < 0 then return 0 end
      if limit.part == 0 then return ceil(untilFullUs / limit.whole) end
      local used = ceil((untilFullUs + rest / limit.units) / (limit.period / limit.units))
      while not covers(limit, used, untilFullUs, rest) do used = used + 1 end
      while used > 0 and covers(limit, used - 1, untilFullUs, rest) do used = used - 1 end
      return used
    end,
    reset = function(limit, s, at)
      local untilFullUs = s[at] - now
      if untilFullUs >= 0 and s[at + 1] % limit.units > 0 then return untilFullUs + 1 end
      return untilFullUs
    end,
  }
end

return tokenBucket, pushBucket
