-- The fixed window in Redis. Twin of arithmetic.ts.

local now, NEVER, chargeCount, giveCount, takeCount, countOf = ...

local function fixedWindow()
  return {
    width = 2,
    arity = 3,
    period = 1,
    -- `grid` is 1 if a key's first request starts its window.
    create = function(capacity, window, grid)
      if not grid then
        grid = window
      end
      return { kind = 'fw', capacity = capacity, window = window, grid = grid }
    end,
    decode = function(rule, numbersIn)
      return numbersIn(rule, '^fw,(%d+)$') or numbersIn(rule, '^fw,(%d+),(1)$')
    end,
    advance = function(limit, s, at)
      local start, window = s[at], limit.window
      if now - start >= window then
        s[at + 1] = 0
      end
      if s[at + 1] == 0 or start - now > window then
        s[at] = now - now % limit.grid
      end
    end,
    wait = function(limit, s, at, cost)
      if cost > limit.capacity then
        return NEVER
      end
      if cost == 0 or s[at + 1] + cost <= limit.capacity then
        return 0
      end
      return s[at] + limit.window - now
    end,
    take = takeCount,
    charge = chargeCount,
    give = giveCount,
    consumed = countOf,
    unusedFrom = function(limit, s, at)
      return s[at + 1] > 0 and s[at] + limit.window or 0
    end,
  }
end

return fixedWindow
