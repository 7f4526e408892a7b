-- The oldest waiter of each key, so that limiters take turns. Twin of memory/oldest-waiters.ts.
--
-- Format: as doubles the instant at which it began to wait, its head start in us, and the end of the entry. Then the
-- id of its limiter. The `waiter` of a take is a list: the id, the us that it has waited, its head start, and for each
-- part the position of its entry in KEYS, or false, and the us for which it keeps its position.

local now, max, min, pack, unpackNumbers, sub, call, values, EXPIRY_SLACK_MS = ...

-- In microseconds. Twins of those in policy/request.ts, which says what they are.
local LATE_US = 250000
local MAX_KEEP_US = 10000000

-- Returns the id and the three numbers of an entry; nil if there is none.
local function readOldest(number)
  local value = number and values[number]
  if not value or #value < 24 then
    return nil
  end
  local since, headStart, ends = unpackNumbers('<ddd', value)
  if ends > now and ends <= now + MAX_KEEP_US + LATE_US then
    return sub(value, 25), since, headStart, ends
  end
end

-- Returns the us for which a part yields to an older waiter of another limiter; 0 if there is none. Parts count from 1.
local function yieldFor(waiter, part)
  local id, since, headStart, ends = readOldest(waiter[2 * part + 2])
  if not id or id == waiter[1] or since + headStart >= now - waiter[2] then
    return 0
  end
  return min(max(ends - LATE_US - now, 5000), 100000)
end

-- Whether another limiter has recorded a waiter for a part that is at least as old.
local function isBehind(waiter, part)
  local id, since = readOldest(waiter[2 * part + 2])
  return id and id ~= waiter[1] and since <= now - waiter[2]
end

-- Records a denied waiter, unless an older one is recorded. Removes an allowed one.
local function recordWaiter(waiter, isAllowed)
  for at = 4, #waiter, 2 do
    local number, keepUs, own = waiter[at], waiter[at + 1], now - waiter[2]
    local id, since = readOldest(number)
    if isAllowed and id == waiter[1] then
      values[number] = false
      call('DEL', KEYS[number])
    elseif not isAllowed and keepUs > 0 and (not id or id == waiter[1] or own < since) then
      values[number] = pack('<ddd', own, waiter[3], now + keepUs + LATE_US) .. waiter[1]
      call('SET', KEYS[number], values[number], 'PX', string.format('%d', (keepUs + LATE_US) / 1000 + EXPIRY_SLACK_MS))
    end
  end
end

return yieldFor, isBehind, recordWaiter
