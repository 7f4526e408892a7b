-- The fixed window in Redis. Twin of arithmetic.ts.

local now, NEVER, MAKE, chargeCount, giveCount, takeCount, countOf = ...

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
