-- The token bucket in Redis, as GCRA. The leaky bucket has the same arithmetic. Twin of arithmetic.ts.
-- stores/redis/lua/algorithms.lua describes the members of an algorithm. All times are in microseconds.
--
-- A bucket regains `rate` units every `periodUs`. Its state is the instant at which it is full again. Example: 100
-- units, refilled at 10/s. With 30 in use, it is full in 3 s. A cost of 5 makes that 3.5 s. A cost that would make it
-- more than 10 s is denied.
--
-- All arithmetic is on integers, so a rate such as 3/s never drifts. A time is therefore whole microseconds plus ticks,
-- where `rate` ticks make one microsecond. At 3/s, a unit returns in 333,333 microseconds (`unitUs`) and 1 tick
-- (`unitTicks`). For speed, a time is passed as two values instead of a table.
--
-- The two kinds of bucket differ only in what they take back, and in when a waiter may start. policies.lua tells them
-- apart by setting `limit.isTokenBucket`.

local Call = require('call')
local Numbers = require('numbers')

local TokenBucket = {}

local now = Call.now

-- The state has three quantities in two numbers, since each stored number costs memory and time:
--   FULL_AT   the whole microseconds of the instant at which the bucket is full
--   ticks     the ticks of that instant, from 0 to `rate` - 1
--   peak      the units in use after the last take or refund, rounded up. Version 0.1 stored at least the capacity
-- At 3/s, a peak of 10 and 2 ticks are stored as 10 * 3 + 2.
local FULL_AT = 1
local PEAK_AND_TICKS = 2
TokenBucket.FULL_AT = FULL_AT

-- Products above this are not exact in a double.
local MAX_EXACT = 2 ^ 52

-- The longest time to fill: 100 years.
local MAX_FILL_US = 36500 * 86400000000

-- More units than rounding can add to an estimate of the units in use.
local ESTIMATE_MARGIN = 3

-- A waiter whose cost takes less than FAST_US may start LEAD_US before its slot, as in leaky-bucket/arithmetic.ts.
local FAST_US = 100000
local LEAD_US = 5000

-- Only the next three functions know how the peak and the ticks are packed.

local function joinPeakAndTicks(limit, peak, ticks)
  return peak * limit.rate + ticks
end

local function ticksOf(limit, state)
  return state[PEAK_AND_TICKS] % limit.rate
end

local function peakOf(limit, state)
  return (state[PEAK_AND_TICKS] - ticksOf(limit, state)) / limit.rate
end

-- Returns the most units that can be in use: the capacity, or more in debt.
local function ceilingOf(limit, state)
  return math.max(peakOf(limit, state), limit.capacity)
end

-- Returns a time in whole microseconds. Its ticks may be negative, as in the difference of two times.
local function roundUp(wholeUs, ticks)
  return ticks > 0 and wholeUs + 1 or wholeUs
end

local function isLonger(wholeUs, ticks, otherUs, otherTicks)
  return wholeUs > otherUs or (wholeUs == otherUs and ticks > otherTicks)
end

-- Returns the time in which `units` return, as whole microseconds and ticks.
local function refillTime(limit, units)
  local allTicks = units * limit.unitTicks
  local ticks = allTicks % limit.rate
  return units * limit.unitUs + (allTicks - ticks) / limit.rate, ticks
end

-- Returns the most units in use that a state can hold exactly.
local function maxUnits(limit)
  local exact = math.floor(MAX_EXACT / limit.rate)
  local inTime = math.floor(MAX_FILL_US / (limit.periodUs / limit.rate))
  return math.max(limit.capacity, math.min(exact, inTime))
end

-- `rate` is false for 1, because Redis reads that faster than a number.
local function create(capacity, periodUs, rate)
  local unitUs, unitTicks = periodUs, 0
  if rate then
    unitTicks = periodUs % rate
    unitUs = (periodUs - unitTicks) / rate
  else
    rate = 1
  end
  return {
    kind = 'bucket',
    capacity = capacity,
    periodUs = periodUs,
    rate = rate,
    unitUs = unitUs,
    unitTicks = unitTicks,
  }
end

-- A rule names the stored format: "tb,<periodUs>,<rate>,<capacity>", or "lb,..." for a leaky bucket.
local function parseRule(rule, numbersIn)
  return numbersIn(rule, '^[tl]b,(%d+),(%d+),%d+$')
end

-- A bucket refills without a change of its state. But if more units than the ceiling seem to be in use, the clock was
-- stepped back. They are then reduced to the ceiling, so that no key is locked out for longer than one refill.
local function advance(limit, state)
  local untilFullUs = state[FULL_AT] - now
  if untilFullUs < limit.capacity * limit.unitUs then
    return
  end

  local ceiling = ceilingOf(limit, state)
  local maxUs, maxTicks = refillTime(limit, ceiling)
  if isLonger(untilFullUs, ticksOf(limit, state), maxUs, maxTicks) then
    state[FULL_AT], state[PEAK_AND_TICKS] = now + maxUs, joinPeakAndTicks(limit, ceiling, maxTicks)
  end
end

local function wait(limit, state, cost)
  -- The cost fits once no more than `spare` units are in use.
  local spare, untilFullUs = limit.capacity - cost, state[FULL_AT] - now
  if spare < 0 then
    return Numbers.NEVER
  end

  -- A rough test, without the ticks, spares most calls the exact one.
  if untilFullUs < spare * limit.unitUs or cost == 0 then
    return 0
  end

  local spareUs, spareTicks = refillTime(limit, spare)
  local waitUs = roundUp(untilFullUs - spareUs, ticksOf(limit, state) - spareTicks)
  return waitUs > 0 and waitUs or 0
end

-- Stores the instant at which the bucket is full, with its peak. `maxUsed` keeps rounding from raising that.
local function writeFullAt(limit, state, fullAt, ticks, maxUsed)
  local level = ((fullAt - now) * limit.rate + ticks) / limit.periodUs
  local peak = math.ceil(level)
  state[FULL_AT] = fullAt
  state[PEAK_AND_TICKS] = joinPeakAndTicks(limit, peak < maxUsed and peak or maxUsed, ticks)
end

local function takeFromBucket(limit, state, units)
  if state[FULL_AT] < now then
    state[FULL_AT], state[PEAK_AND_TICKS] = now, 0
  end

  -- Ticks that add up to whole microseconds are carried over.
  local allTicks = units * limit.unitTicks + ticksOf(limit, state)
  local ticks = allTicks % limit.rate
  local fullAt = state[FULL_AT] + units * limit.unitUs + (allTicks - ticks) / limit.rate
  writeFullAt(limit, state, fullAt, ticks, limit.capacity)
end

-- A partly refilled unit counts as in use.
local function consumedOfBucket(limit, state)
  local untilFullUs, ticks = state[FULL_AT] - now, ticksOf(limit, state)
  if untilFullUs < 0 then
    return 0
  end
  if limit.unitTicks == 0 then
    return math.ceil(untilFullUs / limit.unitUs)
  end

  -- Search the fewest units that take this long to return. Rounding may have raised the estimate, so begin below it.
  local estimate = math.ceil((untilFullUs + ticks / limit.rate) / (limit.periodUs / limit.rate))
  local used = math.max(estimate - ESTIMATE_MARGIN, 0)
  while true do
    local usedUs, usedTicks = refillTime(limit, used)
    if not isLonger(untilFullUs, ticks, usedUs, usedTicks) then
      return used
    end
    used = used + 1
  end
end

-- A bucket can go into debt by its capacity. The debt raises its ceiling.
local function charge(limit, state, units)
  local used = consumedOfBucket(limit, state)
  local charged = math.min(units, math.min(2 * limit.capacity, maxUnits(limit)) - used)
  if charged > 0 then
    takeFromBucket(limit, state, charged)
    writeFullAt(limit, state, state[FULL_AT], ticksOf(limit, state), used + charged)
  end
end

-- Makes a bucket full earlier by a time, but not before now. Returns the microseconds that it has gained, rounded up.
local function refillBy(limit, state, givenUs, givenTicks)
  local oldFullAt = state[FULL_AT]
  local fullAt, ticks = oldFullAt - givenUs, ticksOf(limit, state) - givenTicks
  if ticks < 0 then
    -- Borrow a microsecond: 10 and 1/3, less 2/3, is 9 and 2/3.
    fullAt, ticks = fullAt - 1, ticks + limit.rate
  end

  if fullAt < now then
    state[FULL_AT], state[PEAK_AND_TICKS] = 0, 0
    -- The extra microsecond covers the old ticks.
    return oldFullAt > now and oldFullAt - now + 1 or 0
  end

  writeFullAt(limit, state, fullAt, ticks, ceilingOf(limit, state))
  return roundUp(oldFullAt - fullAt, givenTicks)
end

-- A leaky bucket is a queue: each request gets a slot, and is delayed until then. Later delays depend on the slots
-- before them. So it takes back only the last slot, and only in a rollback, whose request never ran.
local function isUnusedLastSlot(limit, state, mark, isRollback)
  return isRollback and mark == state[FULL_AT] and limit.unitUs > 0
end

-- Gives back units that would all have returned by themselves at the instant `mark`, as far as they have not yet.
-- Example: at 10/s, 5 units are worth 500 ms. If their mark is only 200 ms ahead, 200 ms are given back.
-- Returns the time given back, rounded up: units taken later return earlier by this much.
local function give(limit, state, units, mark, isRollback)
  if not (limit.isTokenBucket or isUnusedLastSlot(limit, state, mark, isRollback)) then
    return 0
  end

  -- maxUnits() is never below the capacity, so most calls can skip it.
  local given = units <= limit.capacity and units or math.min(units, maxUnits(limit))
  local givenUs, givenTicks = refillTime(limit, given)

  -- Some of the units have returned already, so only the time up to their mark is left to give.
  if givenUs >= mark - now then
    givenUs, givenTicks = mark > now and mark - now or 0, 0
  end

  -- As a statement of its own, this call can be inlined.
  local gainedUs = refillBy(limit, state, givenUs, givenTicks)
  return gainedUs
end

local function unusedFrom(limit, state)
  return roundUp(state[FULL_AT], ticksOf(limit, state))
end

function TokenBucket.define()
  return {
    width = 2,
    mark = FULL_AT,
    arity = 3,
    create = create,
    parseRule = parseRule,
    advance = advance,
    wait = wait,
    take = takeFromBucket,
    charge = charge,
    give = give,
    consumed = consumedOfBucket,
    unusedFrom = unusedFrom,
  }
end

-- Whether a limit of any kind is a bucket whose units return after whole microseconds.
function TokenBucket.hasNoFractions(limit)
  return limit.unitTicks == 0
end

function TokenBucket.isLeaky(limit)
  return limit.kind == 'bucket' and not limit.isTokenBucket
end

-- Returns the time until a waiter may take its slot in a leaky bucket.
function TokenBucket.waitForSlot(limit, state, cost)
  local delayUs = roundUp(state[FULL_AT] - now, ticksOf(limit, state))
  local leadUs = cost * limit.unitUs < FAST_US and LEAD_US or 0
  return math.max(delayUs - leadUs, 0)
end

-- Takes the units of a span that have not returned yet. Returns how many it has taken.
-- Unless it `takesDebt`, it stops when the bucket is empty.
function TokenBucket.chargeSpan(limit, state, span, takesDebt)
  local level = math.min(math.max(span.ends - now, 0) * limit.rate / limit.periodUs, span.units)
  local before = consumedOfBucket(limit, state)
  local units = math.ceil(level)
  charge(limit, state, takesDebt and units or math.min(units, limit.capacity - before))

  -- If the fraction were rounded up, a bucket of one unit would start its whole wait again.
  local taken = consumedOfBucket(limit, state) - before
  state[FULL_AT] = state[FULL_AT] - math.floor(math.max(taken - level, 0) * limit.periodUs / limit.rate)
  return taken
end

-- The next three convert a count to another rate or capacity.

-- Returns the units in use, with the fraction of a partly refilled one. The state need not be advanced.
function TokenBucket.levelOf(limit, state)
  local level = ((state[FULL_AT] - now) * limit.rate + ticksOf(limit, state)) / limit.periodUs
  return math.min(level, ceilingOf(limit, state))
end

-- Returns how many of the units that were in use after the last take do not fit into a bucket of `capacity`.
function TokenBucket.excessOver(limit, state, capacity)
  return math.max(peakOf(limit, state) - capacity, 0)
end

-- Sets the units in use of an empty state, up to the capacity.
function TokenBucket.setLevel(limit, state, level)
  local units = math.min(math.ceil(level), limit.capacity)
  takeFromBucket(limit, state, units)

  -- If the fraction were rounded up, a bucket whose rates alternate would never refill.
  local refilled = math.max(units - level, 0)
  state[FULL_AT] = state[FULL_AT] - math.floor(refilled * limit.periodUs / limit.rate + 0.5)
end

return TokenBucket
