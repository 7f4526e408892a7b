-- Lets the limiters of several nodes take turns in schedule(). Redis stores the oldest waiter of each key, and younger
-- waiters of other limiters yield to it. Twin of memory/oldest-waiters.ts; see docs/design/waiting.md.
--
-- The oldest waiter has a Redis key of its own, with three doubles and a string:
--
--   instant at which it began to wait | its head start | end of this entry | id of its limiter
--
-- Only waiters that are younger by more than the head start yield. All times are in microseconds.

local Call = require('call')
local Expiry = require('expiry')
local Numbers = require('numbers')

local OldestWaiters = {}

local now, values = Call.now, Call.values

local NUMBERS_FORMAT = '<ddd'
local NUMBERS_BYTES = 3 * Numbers.BYTES

-- An entry lasts until the waiter's next try, at most MAX_KEEP_US away, and LATE_US longer in case that try is delayed.
-- Twins of the constants in policy/hints.ts.
local MAX_KEEP_US = 10000000
local LATE_US = 250000

-- The range of the wait of a request that yields.
local MIN_YIELD_US = 5000
local MAX_YIELD_US = 100000

local FIRST_PLACE = 4

-- Decodes the waiter of a take: [id of its limiter, time waited, head start, position, keepUs, position, keepUs ...].
-- Each part has one such pair: the position in KEYS of its key's oldest waiter, or false if the part takes no turns,
-- and for how long the waiter keeps its place there after a denial. That is 0 without a position.
function OldestWaiters.decodeWaiter(items)
  local limiterId, waitedUs, headStartUs = unpack(items, 1, FIRST_PLACE - 1)
  local places = {}
  for index = FIRST_PLACE, #items, 2 do
    places[#places + 1] = { position = items[index], keepUs = items[index + 1] }
  end
  return { limiterId = limiterId, since = now - waitedUs, headStartUs = headStartUs, places = places }
end

-- Returns the oldest waiter at a place; nil if there is none.
local function readOldest(place)
  local value = place.position and values[place.position]
  if not value or #value < NUMBERS_BYTES then
    return nil
  end

  local since, headStartUs, ends, idAt = struct.unpack(NUMBERS_FORMAT, value)
  -- An entry ends later than this only if the clock was stepped back.
  local isCurrent = ends > now and ends <= now + MAX_KEEP_US + LATE_US
  if not isCurrent then
    return nil
  end
  return { limiterId = string.sub(value, idAt), since = since, headStartUs = headStartUs, ends = ends }
end

local function writeOldest(place, waiter)
  local ttlUs = place.keepUs + LATE_US
  local value = struct.pack(NUMBERS_FORMAT, waiter.since, waiter.headStartUs, now + ttlUs) .. waiter.limiterId
  values[place.position] = value
  redis.call('SET', KEYS[place.position], value, 'PX', string.format('%d', ttlUs / 1000 + Expiry.SLACK_MS))
end

local function isRival(oldest, waiter)
  return oldest and oldest.limiterId ~= waiter.limiterId
end

-- Returns for how long a part yields to an older waiter of another limiter; 0 if there is none.
function OldestWaiters.yieldFor(waiter, partIndex)
  local oldest = readOldest(waiter.places[partIndex])
  if not isRival(oldest, waiter) or oldest.since + oldest.headStartUs >= waiter.since then
    return 0
  end

  local untilNextTryUs = oldest.ends - LATE_US - now
  return math.min(math.max(untilNextTryUs, MIN_YIELD_US), MAX_YIELD_US)
end

-- Whether another limiter has a waiter for a part's key that is at least as old.
function OldestWaiters.isBehind(waiter, partIndex)
  local oldest = readOldest(waiter.places[partIndex])
  return isRival(oldest, waiter) and oldest.since <= waiter.since
end

-- Stores a denied waiter at each of its places, unless an older one is there. Removes an allowed one.
function OldestWaiters.update(waiter, isAllowed)
  for _, place in ipairs(waiter.places) do
    local oldest = readOldest(place)
    local isOwn = oldest and oldest.limiterId == waiter.limiterId

    if isAllowed then
      if isOwn then
        values[place.position] = false
        redis.call('DEL', KEYS[place.position])
      end
    elseif place.keepUs > 0 and (not oldest or isOwn or waiter.since < oldest.since) then
      writeOldest(place, waiter)
    end
  end
end

return OldestWaiters
