-- The algorithms, on this server's clock. Twin of algorithms/*.ts: a differential test keeps the two equal, so change
-- both. The general path begins here: it decides any policy, and is loaded only if a call needs it.
--
-- A limit is a table with the numbers of its algorithm. Its state is a few numbers, in the same order as in TypeScript.
-- Members of every kind. The state is s[at], s[at + 1] and so on; limit.entries is the key of a log or of permits.
--   width                                 count of numbers in the state
--   advance(limit, s, at)                 brings the state to now
--   wait(limit, s, at, cost)              us until the cost is admitted; NEVER if it is above the capacity
--   take(limit, s, at, units, permit)     takes units that are left
--   charge(limit, s, at, units)           takes units even if none are left, up to twice the capacity
--   give(limit, s, at, units, mark)       gives back units; a bucket returns by how many us later units return earlier
--   consumed(limit, s, at)                units in use
--   reset(limit, s, at)                   us until the state is as if never used
--   mark                                  offset of the number that identifies units just taken; 0 if left out
-- Each kind is created on first use: a call needs only a few.
local MAX_EXACT = 2 ^ 52
local MAX_FILL_US = 36500 * 86400000000
local NEVER = math.huge

local MAKE = {}
local KINDS = setmetatable({}, {
  __index = function(kinds, name)
    local kind = MAKE[name]()
    kinds[name] = kind
    return kind
  end,
})

---------------------------------------------------------------------------------------------------- token bucket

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
  local product = units * limit.part + b % limit.units
  local part = product % limit.units
  s[at] = a + units * limit.whole + (product - part) / limit.units
  s[at + 1] = ceiling * limit.units + part
end

function MAKE.tb()
  return {
    width = 2,
    advance = function(limit, s, at)
      local untilFullUs, b, units = s[at] - now, s[at + 1], limit.units
      if untilFullUs < 0 then return end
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
      return max(untilFullUs - spareUs + more, 0)
    end,
    take = function(limit, s, at, units) pushBucket(limit, s, at, units, limit.capacity) end,
    charge = function(limit, s, at, units)
      local used = KINDS.tb.consumed(limit, s, at)
      local charged = min(units, min(2 * limit.capacity, limit.unitsMax) - used)
      if charged > 0 then pushBucket(limit, s, at, charged, max(limit.capacity, used + charged)) end
    end,
    give = function(limit, s, at, units, mark)
      if limit.queues then return end
      local given = min(units, limit.unitsMax)
      local product = given * limit.part
      local part = product % limit.units
      local whole = given * limit.whole + (product - part) / limit.units
      if whole >= mark - now then whole, part = max(mark - now, 0), 0 end
      local before, borrowed = max(s[at], now), 0
      if s[at + 1] % limit.units < part then borrowed = 1 end
      local tat = s[at] - whole - borrowed
      if tat < now then
        s[at], s[at + 1] = 0, 0
        return before > now and before - now + 1 or 0
      end
      s[at], s[at + 1] = tat, s[at + 1] + borrowed * limit.units - part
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
      if untilFullUs < 0 then return 0 end
      if s[at + 1] % limit.units > 0 then return untilFullUs + 1 end
      return untilFullUs
    end,
  }
end

---------------------------------------------------------------------------------------------------- fixed window

local function chargeCount(limit, s, at, units)
  s[at + 1] = max(s[at + 1], min(s[at + 1] + units, 2 * limit.capacity))
end

local function giveCount(_, s, at, units, takenAt)
  if takenAt >= s[at] then s[at + 1] = max(s[at + 1] - units, 0) end
end

local function takeCount(_, s, at, units) s[at + 1] = s[at + 1] + units end
local function countOf(_, s, at) return s[at + 1] end

function MAKE.fw()
  return {
    width = 2,
    advance = function(limit, s, at)
      local start, window = s[at], limit.window
      if now - start >= window then s[at + 1] = 0 end
      if s[at + 1] == 0 or start - now > window then s[at] = now - now % (limit.grid or window) end
    end,
    wait = function(limit, s, at, cost)
      if cost > limit.capacity then return NEVER end
      if cost == 0 or s[at + 1] + cost <= limit.capacity then return 0 end
      return s[at] + limit.window - now
    end,
    take = takeCount,
    charge = chargeCount,
    give = giveCount,
    consumed = countOf,
    reset = function(limit, s, at)
      if s[at + 1] > 0 then return s[at] + limit.window - now end
      return 0
    end,
  }
end

------------------------------------------------------------------------------------------------- calendar window

-- limit.start and limit.finish: the window that contains now.

function MAKE.cw()
  return {
    width = 3,
    advance = function(limit, s, at)
      local start = limit.start
      if s[at] == start then return end
      if s[at] == limit.finish and s[at + 1] > 0 then return end
      if s[at] < start then s[at + 1] = 0 end
      s[at], s[at + 2] = start, limit.finish
    end,
    wait = function(limit, s, at, cost)
      if cost > limit.capacity then return NEVER end
      if cost == 0 or s[at + 1] + cost <= limit.capacity then return 0 end
      return s[at + 2] - now
    end,
    take = takeCount,
    charge = chargeCount,
    give = giveCount,
    consumed = countOf,
    reset = function(_, s, at)
      if s[at + 1] > 0 then return s[at + 2] - now end
      return 0
    end,
  }
end

-------------------------------------------------------------------------------------------------- sliding window

local function weigh(limit, before, left) return min(ceil((before * left) / limit.window), before) end

local function leftFor(limit, before, spare)
  if before <= spare then return limit.window end
  local left = floor((spare / before) * limit.window)
  while weigh(limit, before, left) > spare do left = left - 1 end
  while weigh(limit, before, left + 1) <= spare do left = left + 1 end
  return left
end

local function weighed(limit, s, at)
  return weigh(limit, s[at + 2], s[at] + limit.window - now)
end

function MAKE.sw()
  return {
    width = 3,
    advance = function(limit, s, at)
      local window = limit.window
      local passed = now - s[at]
      if passed >= window then
        if passed < 2 * window then s[at + 2] = s[at + 1] else s[at + 2] = 0 end
        s[at + 1] = 0
        s[at] = now - now % window
      elseif -passed > window or (passed < 0 and s[at + 1] == 0 and s[at + 2] == 0) then
        s[at] = now - now % window
      end
    end,
    wait = function(limit, s, at, cost)
      local capacity = limit.capacity
      if cost > capacity then return NEVER end
      if cost == 0 then return 0 end
      local finish = s[at] + limit.window
      local spare = capacity - cost - s[at + 1]
      if spare < 0 then return finish + limit.window - leftFor(limit, s[at + 1], capacity - cost) - now end
      if weighed(limit, s, at) <= spare then return 0 end
      return finish - leftFor(limit, s[at + 2], spare) - now
    end,
    take = takeCount,
    charge = function(limit, s, at, units)
      local most = 2 * limit.capacity - s[at + 1] - weighed(limit, s, at)
      s[at + 1] = s[at + 1] + max(min(units, most), 0)
    end,
    give = function(limit, s, at, units, takenAt)
      local left = units
      if takenAt >= s[at] then
        local given = min(left, s[at + 1])
        s[at + 1] = s[at + 1] - given
        if takenAt == NEVER then left = left - given else left = 0 end
      elseif takenAt < s[at] - limit.window then
        left = 0
      end
      s[at + 2] = max(s[at + 2] - left, 0)
    end,
    consumed = function(limit, s, at) return s[at + 1] + weighed(limit, s, at) end,
    reset = function(limit, s, at)
      if s[at + 1] > 0 then return s[at] + 2 * limit.window - now end
      if s[at + 2] > 0 then return s[at] + limit.window - now end
      return 0
    end,
  }
end
