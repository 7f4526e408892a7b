-- The operations that fixed and calendar windows share in Redis. Twin of window-count.ts.
-- They are members of those algorithms (stores/redis/lua/algorithms.lua), so each receives a limit that it ignores.

local WindowCount = {}

-- The state of every window begins with these two numbers.
local START = 1 -- the instant at which the window started
local COUNT = 2 -- the units taken in it
WindowCount.START = START
WindowCount.COUNT = COUNT

-- The most units that a window or a log counts. Debts stop here, so that the numbers stay exact.
WindowCount.MAX_COUNT = 4e15

function WindowCount.consumed(_limit, state)
  return state[COUNT]
end

function WindowCount.take(_limit, state, units)
  state[COUNT] = state[COUNT] + units
end

function WindowCount.charge(_limit, state, units)
  local capped = math.min(state[COUNT] + units, WindowCount.MAX_COUNT)
  state[COUNT] = math.max(state[COUNT], capped)
end

-- The count stops at MAX_COUNT. Returns the units that were added.
function WindowCount.takeUpTo(state, units)
  local added = math.max(math.min(units, WindowCount.MAX_COUNT - state[COUNT]), 0)
  state[COUNT] = state[COUNT] + added
  return added
end

-- Whether a span (stores/redis/lua/spans.lua) belongs to the window from `start` to `ends`, or to a later one. It comes
-- from another clock, so its end need only be nearer to the window's end than to its start.
function WindowCount.reachesWindow(span, start, ends)
  return span.ends - start > ends - span.ends
end

-- Units that were taken in an earlier window have returned already.
function WindowCount.give(_limit, state, units, takenAt)
  if takenAt >= state[START] then
    state[COUNT] = math.max(state[COUNT] - units, 0)
  end
end

return WindowCount
