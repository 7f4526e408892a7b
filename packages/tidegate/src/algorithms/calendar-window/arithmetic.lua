-- The calendar window in Redis. Twin of arithmetic.ts.

local now, NEVER, MAKE, chargeCount, giveCount, takeCount, countOf = ...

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
