-- The input of one call of the script: the time, the arguments and the stored values. See protocol/encode-call.ts.
--
--   KEYS      the keys of the policies | records and waiters | logs and permits
--   ARGV[1]   JSON: [accepts packed reply, end of calendars, deadline, policies and their checks]  see policies.lua
--   ARGV[2]   JSON: [number of keys to read, other commands]                                       see command-list.lua
--
-- All keys are in one Cluster slot. The arguments refer to a key by its position in KEYS. A call that has only checks
-- has no ARGV[2]. All instants are in microseconds since 1970.

local Call = {}

-- Indexes in ARGV[1].
local ACCEPTS_PACKED_REPLY = 1
local CALENDARS_END_HOUR = 2
local DEADLINE_MS = 3
Call.FIRST_POLICY = 4

-- Indexes in ARGV[2].
local KEYS_TO_READ = 1
Call.FIRST_COMMAND = 2

local HOUR_US = 3600e6
local CALENDARS_SPAN_US = 3 * HOUR_US

local time = redis.pcall('TIME')
if time.err then
  error('TIME failed: ' .. time.err)
end
Call.now = time[1] * 1000000 + time[2]

Call.policies = cjson.decode(ARGV[1])
Call.list = ARGV[2] and cjson.decode(ARGV[2])

-- By position in KEYS: the stored string, or false. Logs and permits are not strings, and are read on demand.
Call.values = redis.call('MGET', unpack(KEYS, 1, Call.list and Call.list[KEYS_TO_READ]))

function Call.acceptsPackedReply()
  return Call.policies[ACCEPTS_PACKED_REPLY]
end

-- Whether the callers have stopped waiting, see call-deadlines.ts. The deadline is false if the call must run anyway.
function Call.isTooLate()
  return Call.policies[DEADLINE_MS] and Call.now > Call.policies[DEADLINE_MS] * 1000
end

local function isOutsideSpan(endUs)
  return Call.now >= endUs or Call.now < endUs - CALENDARS_SPAN_US
end

-- Lua has no time zones, so the client sends the boundaries of calendar windows for the three hours around its estimate
-- of our clock. Returns true if that estimate was too far off. The hour is false in a call without calendar windows.
function Call.hasOutdatedCalendars()
  return Call.policies[CALENDARS_END_HOUR] and isOutsideSpan(Call.policies[CALENDARS_END_HOUR] * HOUR_US)
end

return Call
