-- The fixed window in Redis: at most `capacity` units in each window. Twin of arithmetic.ts.
-- stores/redis/lua/algorithms.lua describes the members of an algorithm. All times are in microseconds.

local Call = require('call')
local Numbers = require('numbers')
local WindowCount = require('window-count')

local FixedWindow = {}

local now = Call.now

-- The state: the start of the window, and the units taken in it.
local START, COUNT = WindowCount.START, WindowCount.COUNT

-- Windows are aligned to the clock, unless the first request of a key starts its window. Either way they start at a
-- multiple of `gridUs`: in the second case, at any microsecond.
local function create(capacity, windowUs, startsOnRequest)
  return { kind = 'fixed-window', capacity = capacity, windowUs = windowUs, gridUs = startsOnRequest and 1 or windowUs }
end

-- A rule names the stored format: "fw,<windowUs>", with ",1" at its end for `startsOnRequest`.
local function parseRule(rule, numbersIn)
  return numbersIn(rule, '^fw,(%d+)$') or numbersIn(rule, '^fw,(%d+),(1)$')
end

-- After a step back of the clock, the stored window may be ahead. If it is at most one length ahead, it stays, so that
-- jitter at a boundary allows nothing twice. If it is farther ahead, its count moves to the current window.
local function advance(limit, state)
  if now - state[START] >= limit.windowUs then
    state[COUNT] = 0
  end
  if state[COUNT] == 0 or state[START] - now > limit.windowUs then
    state[START] = now - now % limit.gridUs
  end
end

local function wait(limit, state, cost)
  if cost > limit.capacity then
    return Numbers.NEVER
  end
  if cost == 0 or state[COUNT] + cost <= limit.capacity then
    return 0
  end
  return state[START] + limit.windowUs - now
end

local function unusedFrom(limit, state)
  return state[COUNT] > 0 and state[START] + limit.windowUs or 0
end

function FixedWindow.define()
  return {
    width = 2,
    mark = START,
    hasPeriods = true,
    arity = 3,
    create = create,
    parseRule = parseRule,
    advance = advance,
    wait = wait,
    take = WindowCount.take,
    charge = WindowCount.charge,
    give = WindowCount.give,
    consumed = WindowCount.consumed,
    unusedFrom = unusedFrom,
  }
end

-- Counts the units of a span, unless their window has ended. Returns how many it has counted.
function FixedWindow.chargeSpan(limit, state, span)
  local opensWindow = limit.gridUs == 1 and state[COUNT] == 0 and span.ends > now
  if opensWindow then
    state[START] = math.min(span.ends - limit.windowUs, now)
  end

  if not WindowCount.reachesWindow(span, state[START], state[START] + limit.windowUs) then
    return 0
  end
  return WindowCount.takeUpTo(state, span.units)
end

return FixedWindow
