-- The count of a window in Redis. Twin of window-count.ts.

local max, min = ...

local function chargeCount(limit, s, at, units)
  s[at + 1] = max(s[at + 1], min(s[at + 1] + units, 2 * limit.capacity))
end

local function giveCount(_, s, at, units, takenAt)
  if takenAt >= s[at] then s[at + 1] = max(s[at + 1] - units, 0) end
end

local function takeCount(_, s, at, units) s[at + 1] = s[at + 1] + units end
local function countOf(_, s, at) return s[at + 1] end

return chargeCount, giveCount, takeCount, countOf
