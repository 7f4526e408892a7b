-- The sliding window counter in Redis. Twin of arithmetic.ts.

local ceil, floor, max, min, now, NEVER, MAKE, takeCount = ...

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
