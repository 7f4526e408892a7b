-- The calendar window in Redis. Twin of arithmetic.ts.

local now, NEVER, chargeCount, giveCount, takeCount, countOf = ...

local function waitCalendar(limit, s, at, cost)
  if cost > limit.capacity then return NEVER end
  if cost == 0 or s[at + 1] + cost <= limit.capacity then return 0 end
  return s[at + 2] - now
end

local function calendarWindow()
  return {
    width = 3,
    arity = 4,
    period = 1,
    isPlain = true,
    -- The arguments are the boundaries of one window or of two adjacent ones. One of them contains now.
    create = function(capacity, start, finish, following)
      if following and now >= finish then start, finish = finish, following end
      return { kind = 'cw', capacity = capacity, start = start, finish = finish }
    end,
    advance = function(limit, s, at)
      if s[at + 2] <= now then s[at + 1] = 0 end
      if s[at + 1] > 0 and (s[at] <= now or s[at] == limit.finish) then return end
      s[at], s[at + 2] = limit.start, limit.finish
    end,
    wait = waitCalendar,
    take = takeCount,
    charge = chargeCount,
    give = giveCount,
    consumed = countOf,
    unusedFrom = function(_, s, at) return s[at + 1] > 0 and s[at + 2] or 0 end,
  }
end

return calendarWindow, waitCalendar
