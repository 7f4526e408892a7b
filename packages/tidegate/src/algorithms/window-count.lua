-- The count of a window in Redis. Twin of window-count.ts.

local max, min = ...

-- The most units that a window or a log counts.
local MAX_COUNT = 4e15

local function chargeCount(_, s, at, units)
  s[at + 1] = max(s[at + 1], min(s[at + 1] + units, MAX_COUNT))
end

local function giveCount(_, s, at, units, takenAt)
  if takenAt >= s[at] then
    s[at + 1] = max(s[at + 1] - units, 0)
  end
end

local function takeCount(_, s, at, units)
  s[at + 1] = s[at + 1] + units
end
local function countOf(_, s, at)
  return s[at + 1]
end

return MAX_COUNT, chargeCount, giveCount, takeCount, countOf
