-- The calendar window in Redis. Twin of arithmetic.ts.

local match, now, max, min, NEVER, chargeCount, giveCount, takeCount, countOf = ...

-- The numbers of the state: start, count, end, previous total, earlier units, and their end.
local function calendarWindow()
  return {
    width = 6,
    arity = 5,
    period = 1,
    -- It receives the boundaries of one window or of two adjacent ones. One of them contains now.
    create = function(capacity, start, finish, following, keepsPrevious)
      if following and now >= finish then
        start, finish = finish, following
      end
      return { kind = 'cw', capacity = capacity, start = start, finish = finish, keepsPrevious = keepsPrevious }
    end,
    decode = function(rule)
      return match(rule, '^6c[wp],%l+,[%w/_+-]+$') and { 0, 0, 0, match(rule, '^6cp') }
    end,
    impliedId = function(rule)
      local per = match(rule, ',(%l+)')
      return per == 'day' and '/1d' or per == 'week' and '/7d' or '/' .. per
    end,
    advance = function(limit, s, at)
      if s[at + 2] <= now then
        s[at + 3] = limit.keepsPrevious and s[at + 2] >= limit.start and s[at + 1] - s[at + 4] or 0
        s[at + 1] = s[at + 4]
      end
      if s[at + 1] <= s[at + 4] or s[at] > now and s[at] ~= limit.finish then
        s[at], s[at + 2] = limit.start, limit.finish
      end
      if s[at + 4] == 0 then
        return
      end
      if s[at + 5] <= now then
        if limit.keepsPrevious and s[at + 5] > s[at] then
          s[at + 3] = s[at + 4]
        end
        s[at + 1] = s[at + 1] - s[at + 4]
      end
      if s[at + 5] <= now or s[at + 5] > s[at + 2] + 1.25 * (s[at + 2] - s[at]) then
        s[at + 4], s[at + 5] = 0, 0
      end
    end,
    -- Converts the advanced state of a calendar with another start.
    move = function(limit, s, at)
      local taken = s[at + 2] ~= limit.finish and s[at + 1] - s[at + 4] or 0
      local earlier = s[at + 5] ~= limit.finish and s[at + 4] or 0
      s[at + 4], s[at + 5] = taken + earlier, max(taken > 0 and s[at + 2] or 0, earlier > 0 and s[at + 5] or 0)
      s[at], s[at + 2] = limit.start, limit.finish
    end,
    wait = function(limit, s, at, cost)
      if cost > limit.capacity then
        return NEVER
      end
      local missing = s[at + 1] + cost - limit.capacity
      if cost == 0 or missing <= 0 then
        return 0
      end
      if s[at + 5] < s[at + 2] then
        return (missing <= s[at + 4] and s[at + 5] or s[at + 2]) - now
      end
      return (missing <= s[at + 1] - s[at + 4] and s[at + 2] or s[at + 5]) - now
    end,
    take = takeCount,
    charge = chargeCount,
    give = function(limit, s, at, units, mark)
      local takenAt, longest = max(mark, -mark), 1.25 * (s[at + 2] - s[at])
      local before = s[at] - takenAt
      if mark < 0 and before ~= 0 and s[at + 4] > 0 and s[at + 5] - takenAt < longest then
        units = min(units, s[at + 4])
        s[at + 1], s[at + 4] = s[at + 1] - units, s[at + 4] - units
      else
        giveCount(limit, s, at, units, takenAt)
        s[at + 4] = min(s[at + 4], s[at + 1])
        if limit.keepsPrevious and before > 0 and before < longest then
          s[at + 3] = max(s[at + 3] - units, 0)
        end
      end
      if s[at + 4] == 0 then
        s[at + 5] = 0
      end
    end,
    clear = function(s, at)
      if now < s[at + 5] then
        s[at + 1], s[at + 4], s[at + 5] = s[at + 1] - s[at + 4], 0, 0
      end
      if now < s[at + 2] then
        s[at + 1] = s[at + 4]
      end
    end,
    consumed = countOf,
    unusedFrom = function(limit, s, at)
      local latest = s[at + 1] > s[at + 4] and s[at + 2] > s[at + 5] and s[at + 2] or s[at + 5]
      if limit.keepsPrevious and latest > 0 then
        return latest + 1.25 * (s[at + 2] - s[at])
      end
      return s[at + 3] > 0 and s[at + 2] > latest and s[at + 2] or latest
    end,
  }
end

return calendarWindow
