-- Lets the limiters of several nodes take turns in schedule(). A waiter is a call that retries until its keys have
-- room. Redis stores the oldest waiter of each key, and younger waiters of other limiters yield to it: they wait even
-- if there is room. Twin of memory/oldest-waiters.ts; see docs/design/calls.md.
--
-- The entry of the oldest waiter is a Redis key of its own, with three doubles and a string:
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

-- The range of the wait of a waiter that yields.
local MIN_YIELD_US = 5000
local MAX_YIELD_US = 100000

-- A waiter arrives as a flat list: three fields of its own, and then two for each key that it waits for.
local WAITER_FIELDS = 3
local FIELDS_PER_KEY = 2

-- Twin of encodeWaiter() in protocol/encode-command.ts. The waiter gets one of its `queues` for each key:
--   entryPosition   where KEYS has the entry of the oldest waiter; false if waiters take no turns on this key
--   keepUs          for how long a denied waiter stays the oldest; 0 if it must not become that
function OldestWaiters.decodeWaiter(fields)
  local limiterId, waitedUs, headStartUs = unpack(fields, 1, WAITER_FIELDS)

  local queues = {}
  for index = WAITER_FIELDS + 1, #fields, FIELDS_PER_KEY do
    queues[#queues + 1] = { entryPosition = fields[index], keepUs = fields[index + 1] }
  end
  return { limiterId = limiterId, since = now - waitedUs, headStartUs = headStartUs, queues = queues }
end

-- Returns the oldest waiter of a queue; nil if there is none. `values` caches the value of each of the KEYS.
local function readOldest(queue)
  local value = queue.entryPosition and values[queue.entryPosition]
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

local function writeOldest(queue, waiter)
  local ttlUs = queue.keepUs + LATE_US
  local value = struct.pack(NUMBERS_FORMAT, waiter.since, waiter.headStartUs, now + ttlUs) .. waiter.limiterId
  values[queue.entryPosition] = value
  redis.call('SET', KEYS[queue.entryPosition], value, 'PX', string.format('%d', ttlUs / 1000 + Expiry.SLACK_MS))
end

local function isRival(oldest, waiter)
  return oldest and oldest.limiterId ~= waiter.limiterId
end

-- Returns for how long a waiter must yield on one of its keys; 0 if no other limiter has a clearly older one there.
function OldestWaiters.yieldFor(waiter, keyIndex)
  local oldest = readOldest(waiter.queues[keyIndex])
  if not isRival(oldest, waiter) or oldest.since + oldest.headStartUs >= waiter.since then
    return 0
  end

  local untilNextTryUs = oldest.ends - LATE_US - now
  return math.min(math.max(untilNextTryUs, MIN_YIELD_US), MAX_YIELD_US)
end

-- Whether another limiter has a waiter for this key that is at least as old.
function OldestWaiters.isBehind(waiter, keyIndex)
  local oldest = readOldest(waiter.queues[keyIndex])
  return isRival(oldest, waiter) and oldest.since <= waiter.since
end

-- After a try: a denied waiter becomes the oldest of each queue that has no older one. An allowed waiter leaves.
function OldestWaiters.update(waiter, isAllowed)
  for _, queue in ipairs(waiter.queues) do
    local oldest = readOldest(queue)
    local isSameLimiter = oldest and oldest.limiterId == waiter.limiterId

    if isAllowed then
      if isSameLimiter then
        values[queue.entryPosition] = false
        redis.call('DEL', KEYS[queue.entryPosition])
      end
    elseif queue.keepUs > 0 and (not oldest or isSameLimiter or waiter.since < oldest.since) then
      writeOldest(queue, waiter)
    end
  end
end

return OldestWaiters
