-- The interface of the algorithms, on this server's clock. Each has its Lua in its folder of algorithms/, beside its
-- twin in TypeScript: a differential test keeps the two equal, so change both. The general path begins here: it decides
-- any policy, and is loaded only if a call needs it.
--
-- A limit is a table with the numbers of its algorithm. Its state is a few numbers, in the same order as in TypeScript.
-- Members of every kind. The state is s[at], s[at + 1] and so on; limit.entries is the key of a log or of permits.
--   width                                 count of numbers in the state
--   advance(limit, s, at)                 brings the state to now
--   wait(limit, s, at, cost)              us until the cost is admitted; NEVER if it is above the capacity
--   take(limit, s, at, units, permit)     takes units that are left
--   charge(limit, s, at, units)           takes units even if none are left, up to twice the capacity
--   give(limit, s, at, units, mark)       gives back units; a bucket returns by how many us later units return earlier
--   consumed(limit, s, at)                units in use
--   reset(limit, s, at)                   us until the state is as if never used; below 0 if that has passed
--   mark                                  offset of the number that identifies units just taken; 0 if left out
-- Each kind is created on first use: a call needs only a few.

local max, min = ...

local NEVER = math.huge

local MAKE = {}
local KINDS = setmetatable({}, {
  __index = function(kinds, name)
    local kind = MAKE[name]()
    kinds[name] = kind
    return kind
  end,
})

-- The count of a window. Twin of algorithms/window-count.ts.
local function chargeCount(limit, s, at, units)
  s[at + 1] = max(s[at + 1], min(s[at + 1] + units, 2 * limit.capacity))
end

local function giveCount(_, s, at, units, takenAt)
  if takenAt >= s[at] then s[at + 1] = max(s[at + 1] - units, 0) end
end

local function takeCount(_, s, at, units) s[at + 1] = s[at + 1] + units end
local function countOf(_, s, at) return s[at + 1] end

return NEVER, MAKE, KINDS, chargeCount, giveCount, takeCount, countOf
