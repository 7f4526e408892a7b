-- Start of the script that decides in Redis: constants, the clock, the arguments, and the values of the keys. main.lua
-- documents the call.

local pack, unpackNumbers, find, call = struct.pack, struct.unpack, string.find, redis.call

-- Redis may count an expiry from a clock reading slightly older than `now`. One second more changes no decision,
-- because a state is as if unused by then.
local EXPIRY_SLACK_MS = 1000
-- Upper bound for the numbers of a state. Doubles hold all whole numbers below it exactly.
local LARGEST = 2 ^ 53
-- Infinity: the wait for a cost above the capacity.
local NEVER = 2 ^ 1024
-- More numbers than any stored value has, but fewer than Lua can unpack at once (about 8,000).
local MAX_NUMBERS = 7000
-- The index in `given` at which the policies begin.
local FIRST_POLICY = 3

local time = redis.pcall('TIME')
if time.err then
  error('TIME failed: ' .. time.err)
end
local now = time[1] * 1000000 + time[2]

local given, list = cjson.decode(ARGV[1]), ARGV[2] and cjson.decode(ARGV[2])
local values = call('MGET', unpack(KEYS, 1, list and list[1]))

-- The numbers that the script returns. Here and elsewhere, `nil` makes room: a table that grows is copied.
local reply, filled = { now, nil, nil, nil, nil }, 1

-- The last expiry, and its text. redis.call would format each number itself, in far more time.
local lastExpiry, lastExpiryText

-- Writes a value, if there is one, and lets the key expire after microsecond `unused`: rounded up to a second, plus the
-- slack. `before` is the same instant for the value that the key has now, if this function wrote it; else 0. An expiry
-- that stays the same is not set again: SET with an expiry would remove and add it, and Redis rewrites a relative
-- expiry to an absolute one for replicas, even without any. Together that takes longer than the rest of the call.
-- `stored` is the key's value, if it is known. To overwrite it in place saves 1,500 instructions.
local function write(key, written, unused, before, stored)
  if stored and #stored == #written then
    call('SETRANGE', key, '0', written)
  elseif written then
    call('SET', key, written, 'KEEPTTL')
  end
  -- Operators are faster than calls of ceil.
  local expiry = unused + -unused % 1000000
  if before <= expiry and before > expiry - 1000000 then
    return
  end
  if expiry ~= lastExpiry then
    -- %d is faster than %f, but may have only 32 bits.
    local seconds = expiry / 1e6 + EXPIRY_SLACK_MS / 1000
    lastExpiry, lastExpiryText = expiry, string.format(seconds < 2 ^ 31 and '%d000' or '%.0f000', seconds)
  end
  call('PEXPIREAT', key, lastExpiryText)
end

return now,
  reply,
  list,
  given,
  pack,
  filled,
  MAX_NUMBERS,
  unpackNumbers,
  find,
  call,
  EXPIRY_SLACK_MS,
  LARGEST,
  NEVER,
  values,
  write,
  FIRST_POLICY
