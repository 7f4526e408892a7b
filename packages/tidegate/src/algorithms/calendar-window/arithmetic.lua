-- The calendar window in Redis: at most `capacity` units per day, week, month or year. Twin of arithmetic.ts.
-- stores/redis/lua/algorithms.lua describes the members of an algorithm. All times are in microseconds.
--
-- Lua has no time zones, so the client sends the boundaries of the windows. These move if the limit is changed to
-- another time zone or billing day. The units in use then become "earlier" units: they count in the new window too, but
-- return at the end of their own.

local Call = require('call')
local Numbers = require('numbers')
local WindowCount = require('window-count')

local CalendarWindow = {}

local now = Call.now

-- The state.
local START = WindowCount.START
local COUNT = WindowCount.COUNT -- the units in use, with the earlier ones
local END = 3
local PREVIOUS = 4 -- with `keepsPrevious`: the total of the window that ended last
local EARLIER = 5
local EARLIER_END = 6

-- Returns an upper bound for the length of the neighbouring windows. None is a quarter longer than this one.
local function longestOf(state)
  return 1.25 * (state[END] - state[START])
end

-- Returns the units that were taken in the window itself.
local function ownUnits(state)
  return state[COUNT] - state[EARLIER]
end

-- Receives the boundaries of one window, or with `nextEnd` of two adjacent ones. The limit keeps that which has now.
local function create(capacity, start, ends, nextEnd, keepsPrevious)
  if nextEnd and now >= ends then
    start, ends = ends, nextEnd
  end
  return { kind = 'calendar-window', capacity = capacity, start = start, ends = ends, keepsPrevious = keepsPrevious }
end

-- A rule is "6cw,period,zone", or "6cp,..." with `keepsPrevious`. It has no boundaries.
local function parseRule(rule)
  local variant = string.match(rule, '^6c([wp]),%l+,[%w/_+-]+$')
  return variant and { 0, 0, 0, variant == 'p' }
end

local function advanceEarlier(limit, state)
  local hasEnded = state[EARLIER_END] <= now
  if hasEnded then
    if limit.keepsPrevious and state[EARLIER_END] > state[START] then
      state[PREVIOUS] = state[EARLIER]
    end
    state[COUNT] = ownUnits(state)
  end

  -- They end far ahead only if the clock was stepped back. They then become units of the current window.
  if hasEnded or state[EARLIER_END] > state[END] + longestOf(state) then
    state[EARLIER], state[EARLIER_END] = 0, 0
  end
end

local function advance(limit, state)
  if state[END] <= now then
    local keepsTotal = limit.keepsPrevious and state[END] >= limit.start
    state[PREVIOUS] = keepsTotal and ownUnits(state) or 0
    state[COUNT] = state[EARLIER]
  end

  -- A window in use lasts until its own end. After a step back of the clock it may be ahead: the very next window then
  -- stays, and any other becomes the current one.
  if state[COUNT] <= state[EARLIER] or state[START] > now and state[START] ~= limit.ends then
    state[START], state[END] = limit.start, limit.ends
  end

  if state[EARLIER] ~= 0 then
    advanceEarlier(limit, state)
  end
end

local function wait(limit, state, cost)
  if cost > limit.capacity then
    return Numbers.NEVER
  end
  local missing = state[COUNT] + cost - limit.capacity
  if cost == 0 or missing <= 0 then
    return 0
  end

  -- The own units and the earlier ones return at different instants. Those that return first may be enough.
  if state[EARLIER_END] < state[END] then
    return (missing <= state[EARLIER] and state[EARLIER_END] or state[END]) - now
  end
  return (missing <= ownUnits(state) and state[END] or state[EARLIER_END]) - now
end

-- Removes units from the window in which they were taken. Their mark is negated if the windows have moved since.
local function give(limit, state, units, mark)
  local takenAt = math.abs(mark)
  local beforeStartUs = state[START] - takenAt
  local hasMoved = mark < 0 and beforeStartUs ~= 0 and state[EARLIER] > 0

  if hasMoved and state[EARLIER_END] - takenAt < longestOf(state) then
    local given = math.min(units, state[EARLIER])
    state[COUNT], state[EARLIER] = state[COUNT] - given, state[EARLIER] - given
  else
    WindowCount.give(limit, state, units, takenAt)
    state[EARLIER] = math.min(state[EARLIER], state[COUNT])

    local isFromPrevious = beforeStartUs > 0 and beforeStartUs < longestOf(state)
    if limit.keepsPrevious and isFromPrevious then
      state[PREVIOUS] = math.max(state[PREVIOUS] - units, 0)
    end
  end

  if state[EARLIER] == 0 then
    state[EARLIER_END] = 0
  end
end

local function unusedFrom(limit, state)
  local lastReturn = state[EARLIER_END]
  if state[COUNT] > state[EARLIER] and state[END] > lastReturn then
    lastReturn = state[END]
  end

  -- The units in use will be the previous total for one more window.
  if limit.keepsPrevious and lastReturn > 0 then
    return lastReturn + longestOf(state)
  end
  return state[PREVIOUS] > 0 and state[END] > lastReturn and state[END] or lastReturn
end

function CalendarWindow.define()
  return {
    width = 6,
    mark = START,
    hasPeriods = true,
    arity = 5,
    create = create,
    parseRule = parseRule,
    advance = advance,
    wait = wait,
    take = WindowCount.take,
    charge = WindowCount.charge,
    give = give,
    consumed = WindowCount.consumed,
    unusedFrom = unusedFrom,
  }
end

-- Whether the numbers after END are all zeros, as in most states. To leave them out saves a check 2,000 instructions.
function CalendarWindow.endsWithZeros(state)
  return state[PREVIOUS] == 0 and state[EARLIER] == 0
end

-- Removes the units in use from a state that need not be advanced. Those of a window that has ended stay, because they
-- are the previous total.
function CalendarWindow.clear(state)
  if now < state[EARLIER_END] then
    state[COUNT], state[EARLIER], state[EARLIER_END] = ownUnits(state), 0, 0
  end
  if now < state[END] then
    state[COUNT] = state[EARLIER]
  end
end

-- The rest is needed after a change of limits.

-- Returns the id of a limit without a name, such as "/month".
function CalendarWindow.impliedId(rule)
  local period = string.match(rule, ',(%l+)')
  if period == 'day' then
    return '/1d'
  elseif period == 'week' then
    return '/7d'
  end
  return '/' .. period
end

-- Returns the units in use of a state that has not been advanced.
function CalendarWindow.lastingUnits(state)
  return (now < state[END] and ownUnits(state) or 0) + (now < state[EARLIER_END] and state[EARLIER] or 0)
end

-- Returns the state for `limit`, from that of a calendar with other boundaries. The new window applies at once. Units
-- that return at another instant than its end become the earlier ones.
function CalendarWindow.move(limit, oldState)
  local state = { unpack(oldState) }
  limit.algorithm.advance(limit, state)

  local own = state[END] ~= limit.ends and ownUnits(state) or 0
  local earlier = state[EARLIER_END] ~= limit.ends and state[EARLIER] or 0
  state[EARLIER] = own + earlier
  state[EARLIER_END] = math.max(own > 0 and state[END] or 0, earlier > 0 and state[EARLIER_END] or 0)
  state[START], state[END] = limit.start, limit.ends
  return state
end

return CalendarWindow
