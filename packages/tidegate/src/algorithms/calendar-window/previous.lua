-- The calendar window with `keepPrevious`. Its fourth number is the total of the window before. Twin of arithmetic.ts.

local now, max, chargeCount, giveCount, takeCount, countOf, waitCalendar = ...

local function calendarWithPrevious()
  return {
    width = 4,
    arity = 4,
    period = 1,
    isPlain = true,
    create = function(capacity, start, finish, following)
      if following and now >= finish then start, finish = finish, following end
      return { kind = 'cp', capacity = capacity, start = start, finish = finish }
    end,
    advance = function(limit, s, at)
      if s[at + 2] <= now then s[at + 1], s[at + 3] = 0, s[at + 2] >= limit.start and s[at + 1] or 0 end
      if s[at + 1] > 0 and (s[at] <= now or s[at] == limit.finish) then return end
      s[at], s[at + 2] = limit.start, limit.finish
    end,
    wait = waitCalendar,
    take = takeCount,
    charge = chargeCount,
    give = function(limit, s, at, units, takenAt)
      giveCount(limit, s, at, units, takenAt)
      local before = s[at] - takenAt
      if before > 0 and before < 1.25 * (s[at + 2] - s[at]) then s[at + 3] = max(s[at + 3] - units, 0) end
    end,
    consumed = countOf,
    unusedFrom = function(_, s, at)
      return s[at + 1] > 0 and s[at + 2] + 1.25 * (s[at + 2] - s[at]) or s[at + 3] > 0 and s[at + 2] or 0
    end,
  }
end

return calendarWithPrevious
