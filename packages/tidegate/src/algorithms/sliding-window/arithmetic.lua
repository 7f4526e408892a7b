-- The sliding window counter in Redis. Twin of arithmetic.ts.

local ceil, max, min, now, NEVER, MAX_COUNT, takeCount = ...

-- Returns the units of this window, and those of the window before that still count.
local function consumedOfWindow(limit, s, at)
  return s[at + 1] + min(ceil(s[at + 2] * (s[at] + limit.window - now) / limit.window), s[at + 2])
end

local function slidingWindow()
  return {
    width = 3,
    arity = 2,
    create = function(capacity, window)
      return { kind = 'sw', capacity = capacity, window = window }
    end,
    decode = function(rule, numbersIn)
      return numbersIn(rule, '^sw,(%d+)$')
    end,
    advance = function(limit, s, at)
      local window = limit.window
      local passed = now - s[at]
      if passed >= window then
        if passed < 2 * window then
          s[at + 2] = s[at + 1]
        else
          s[at + 2] = 0
        end
        s[at + 1] = 0
        s[at] = now - now % window
      elseif -passed > window or (passed < 0 and s[at + 1] == 0 and s[at + 2] == 0) then
        s[at] = now - now % window
      end
    end,
    wait = function(limit, s, at, cost)
      local capacity = limit.capacity
      if cost > capacity then
        return NEVER
      end
      if cost == 0 then
        return 0
      end
      local window = limit.window
      local finish, before, spare = s[at] + window, s[at + 2], capacity - cost - s[at + 1]
      if spare < 0 then
        finish, before, spare = finish + window, s[at + 1], capacity - cost
      elseif before <= spare or before * (finish - now) / window <= spare then
        return 0
      end
      -- The longest rest of the window at which `before` weighs at most `spare`.
      local left = math.floor((spare / before) * window)
      while before * left / window > spare do
        left = left - 1
      end
      while before * (left + 1) / window <= spare do
        left = left + 1
      end
      return finish - left - now
    end,
    take = takeCount,
    charge = function(limit, s, at, units)
      local maxUnits = MAX_COUNT - consumedOfWindow(limit, s, at)
      s[at + 1] = s[at + 1] + max(min(units, maxUnits), 0)
    end,
    give = function(limit, s, at, units, takenAt)
      local left = units
      if takenAt >= s[at] then
        local given = min(left, s[at + 1])
        s[at + 1] = s[at + 1] - given
        if takenAt == NEVER then
          left = left - given
        else
          left = 0
        end
      elseif takenAt < s[at] - limit.window then
        left = 0
      end
      s[at + 2] = max(s[at + 2] - left, 0)
    end,
    consumed = consumedOfWindow,
    unusedFrom = function(limit, s, at)
      if s[at + 1] > 0 then
        return s[at] + 2 * limit.window
      end
      return s[at + 2] > 0 and s[at] + limit.window or 0
    end,
  }
end

-- Returns the start and the units of the window that was written last.
local function newestWindow(s)
  return s[1], s[2]
end

-- Fills an empty state with the entries of a log.
local function fillWindow(limit, s, at, entries)
  local start, current, previous = now - now % limit.window, 0, 0
  for _, entry in ipairs(entries) do
    local time, units = unpack(entry)
    if time >= start then
      current = current + units
    elseif now - time < limit.window then
      previous = previous + units
    end
  end
  s[at], s[at + 1], s[at + 2] = start, current, previous
end

return slidingWindow, newestWindow, fillWindow
