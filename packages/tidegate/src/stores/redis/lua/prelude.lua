-- Start of the script that decides in Redis: constants, the clock, and functions to read and write values. main.lua
-- documents the call.

local ceil, floor, max, min = math.ceil, math.floor, math.max, math.min
local pack, unpackNumbers = struct.pack, struct.unpack
local find, match, sub = string.find, string.match, string.sub
local call = redis.call

-- Redis may count an expiry from a clock reading slightly older than `now`. One second more changes no decision,
-- because a state is as if unused by then.
local EXPIRY_SLACK_MS = 1000
-- Upper bound for the numbers of a state. Doubles hold all whole numbers below it exactly.
local LARGEST = 2 ^ 53

local time = call('TIME')
local now = time[1] * 1000000 + time[2]

-- The numbers that the script returns.
local reply, filled = { now }, 1

-- Expiries as text. redis.call would format each number itself, in ten times the time of a look-up.
local texts = {}

-- Returns the expiry of a value that is of no use from microsecond `unused` on, as text for PEXPIREAT: in
-- milliseconds, rounded up to a second, plus the slack.
local function expiryText(unused)
  local expiry = unused + -unused % 1000000
  local text = texts[expiry]
  if not text then
    text = string.format('%.0f000', expiry / 1000000 + EXPIRY_SLACK_MS / 1000)
    texts[expiry] = text
  end
  return text
end

-- Writes a value that is of no use from microsecond `unused` on. `before` is the same instant for the value that the
-- key has now, if this function wrote it; else 0. An expiry that stays the same is not set again: SET with an expiry
-- would remove and add it, and Redis rewrites a relative expiry to an absolute one for replicas, even without any.
-- Together that takes longer than the rest of the call.
local function write(key, value, unused, before)
  call('SET', key, value, 'KEEPTTL')
  -- Rounds up to a second. Operators are faster than calls of ceil.
  local spare = before + -before % 1000000 - unused
  if spare >= 0 and spare < 1000000 then return end
  call('PEXPIREAT', key, expiryText(unused))
end

return now, reply, sub, ceil, floor, max, min, pack, unpackNumbers, find, match, call, EXPIRY_SLACK_MS, LARGEST, filled,
  expiryText, write
