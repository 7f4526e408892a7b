-- The sliding window counter in Redis. Twin of arithmetic.ts.
-- stores/redis/lua/algorithms.lua describes the members of an algorithm. All times are in microseconds.
--
-- It counts two clock-aligned windows: the current one in full, and the previous one in proportion to the time that is
-- left of the current one. So 15 seconds into a minute, three quarters of the previous minute's units still count.

local Call = require('call')
local Numbers = require('numbers')
local WindowCount = require('window-count')

local SlidingWindow = {}

local now = Call.now

-- The state: the start of the current window, the units taken in it, and those taken in the previous one.
local START, COUNT = WindowCount.START, WindowCount.COUNT
local PREVIOUS = 3

local function create(capacity, windowUs)
  return { kind = 'sliding-window', capacity = capacity, windowUs = windowUs }
end

local function parseRule(rule, numbersIn)
  return numbersIn(rule, '^sw,(%d+)$')
end

local function currentStart(limit)
  return now - now % limit.windowUs
end

-- Returns how many of the previous window's units still count while `leftUs` of the current one are left.
local function weigh(limit, previous, leftUs)
  return previous * leftUs / limit.windowUs
end

local function advance(limit, state)
  local passedUs = now - state[START]

  if passedUs >= limit.windowUs then
    state[PREVIOUS] = passedUs < 2 * limit.windowUs and state[COUNT] or 0
    state[COUNT] = 0
    state[START] = currentStart(limit)
  elseif passedUs < 0 then
    -- The clock was stepped back. A window in use stays if it is at most one length ahead. Any other becomes the
    -- current one, and keeps its counts.
    local isEmpty = state[COUNT] == 0 and state[PREVIOUS] == 0
    if isEmpty or -passedUs > limit.windowUs then
      state[START] = currentStart(limit)
    end
  end
end

local function consumed(limit, state)
  local leftUs = state[START] + limit.windowUs - now
  -- The weight can exceed the units, by rounding or because the window is ahead.
  return state[COUNT] + math.min(math.ceil(weigh(limit, state[PREVIOUS], leftUs)), state[PREVIOUS])
end

-- Returns the longest rest of a window at which `previous` weighs at most `spare` units.
local function longestRestWithin(limit, previous, spare)
  local leftUs = math.floor((spare / previous) * limit.windowUs)

  -- Rounding may have put that estimate a little off in either direction.
  while weigh(limit, previous, leftUs) > spare do
    leftUs = leftUs - 1
  end
  while weigh(limit, previous, leftUs + 1) <= spare do
    leftUs = leftUs + 1
  end
  return leftUs
end

local function wait(limit, state, cost)
  if cost > limit.capacity then
    return Numbers.NEVER
  end
  if cost == 0 then
    return 0
  end

  local windowEnd, previous = state[START] + limit.windowUs, state[PREVIOUS]
  local spare = limit.capacity - cost - state[COUNT]
  if spare < 0 then
    -- The current count alone leaves no room. The cost must wait until that has become the previous one.
    windowEnd, previous, spare = windowEnd + limit.windowUs, state[COUNT], limit.capacity - cost
  elseif previous <= spare or weigh(limit, previous, windowEnd - now) <= spare then
    return 0
  end

  local leftUs = longestRestWithin(limit, previous, spare)
  return windowEnd - leftUs - now
end

local function charge(limit, state, units)
  local room = WindowCount.MAX_COUNT - consumed(limit, state)
  state[COUNT] = state[COUNT] + math.max(math.min(units, room), 0)
end

-- Gives units back to the window in which they were taken. The units taken last may come from both windows.
local function give(limit, state, units, takenAt)
  local toPrevious = 0
  if takenAt >= state[START] then
    local toCurrent = math.min(units, state[COUNT])
    state[COUNT] = state[COUNT] - toCurrent
    if takenAt == Numbers.NEVER then
      toPrevious = units - toCurrent
    end
  elseif takenAt >= state[START] - limit.windowUs then
    toPrevious = units
  end
  state[PREVIOUS] = math.max(state[PREVIOUS] - toPrevious, 0)
end

local function unusedFrom(limit, state)
  if state[COUNT] > 0 then
    return state[START] + 2 * limit.windowUs
  end
  return state[PREVIOUS] > 0 and state[START] + limit.windowUs or 0
end

function SlidingWindow.define()
  return {
    width = 3,
    mark = START,
    arity = 2,
    create = create,
    parseRule = parseRule,
    advance = advance,
    wait = wait,
    take = WindowCount.take,
    charge = charge,
    give = give,
    consumed = consumed,
    unusedFrom = unusedFrom,
  }
end

-- Adds the units of a span to their window. Returns how many the current one has got.
-- Unless it `takesDebt`, the count stops where it would keep the key waiting for longer than a window.
function SlidingWindow.chargeSpan(limit, state, span, takesDebt)
  local ends = state[START] + limit.windowUs
  if not WindowCount.reachesWindow(span, ends, ends + limit.windowUs) then
    if WindowCount.reachesWindow(span, state[START], ends) then
      state[PREVIOUS] = math.min(state[PREVIOUS] + span.units, WindowCount.MAX_COUNT)
    end
    return 0
  end

  local maxCount = WindowCount.MAX_COUNT
  if not takesDebt then
    -- A window from now, this count weighs as much as the previous one does now. It must then leave room for one unit.
    local fadesInTime = math.floor((limit.capacity - 1) * limit.windowUs / (ends - now))
    maxCount = math.min(math.max(fadesInTime, limit.capacity), maxCount)
  end
  return WindowCount.takeUpTo(state, span.units, maxCount)
end

-- The next two convert a count from and to a sliding log, after a change of limits.

-- Returns the start and the units of the window that was written last.
function SlidingWindow.newestWindow(state)
  return state[START], state[COUNT]
end

-- Fills an empty state with the entries of a log, each with its `instant` and its `units`.
function SlidingWindow.fill(limit, state, entries)
  state[START] = currentStart(limit)
  for _, entry in ipairs(entries) do
    if entry.instant >= state[START] then
      state[COUNT] = state[COUNT] + entry.units
    elseif now - entry.instant < limit.windowUs then
      state[PREVIOUS] = state[PREVIOUS] + entry.units
    end
  end
end

return SlidingWindow
