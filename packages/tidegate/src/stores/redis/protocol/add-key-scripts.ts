// The two Redis scripts of add-key.ts, which together are a compare-and-swap: one reads a key, and the other replaces
// it unless it has changed since.
//
// Both receive these KEYS: the key, its marker (which records the counts that were added before), and then its sliding
// logs. Values and logs are binary, and not every client can send bytes, so they travel in hex.

/** Returns the marker, Redis' time in microseconds, the ttl of the key in milliseconds, its value, and each log. */
export const READ_KEY = `
local function toHex(bytes)
  local hex = bytes:gsub('.', function(byte)
    return string.format('%02x', byte:byte())
  end)
  return hex
end

local key, markerKey, logKeys = KEYS[1], KEYS[2], { unpack(KEYS, 3) }
local value, marker = unpack(redis.call('MGET', key, markerKey))
local time = redis.call('TIME')

local reply = { marker or '', time[1] * 1000000 + time[2], redis.call('PTTL', key), toHex(value or '') }
for _, logKey in ipairs(logKeys) do
  local entries = redis.call('LRANGE', logKey, 0, -1)
  table.insert(reply, toHex(table.concat(entries)))
end
return reply`;

/**
 * Arguments: the expected value, the new value, each new log, the expiry, the expected marker, and the new marker.
 * Returns 1, or 0 if the value or the marker is not as expected. A full Redis rejects only the first write of a script,
 * so it writes either all or nothing.
 */
export const SWAP_KEY = `
local function fromHex(hex)
  local bytes = hex:gsub('..', function(digits)
    return string.char(tonumber(digits, 16))
  end)
  return bytes
end

local key, markerKey = KEYS[1], KEYS[2]
local expectedValue, newValue = fromHex(ARGV[1]), fromHex(ARGV[2])
local expiryMs, expectedMarker, newMarker = unpack(ARGV, #ARGV - 2)

local value, marker = unpack(redis.call('MGET', key, markerKey))
if (marker or '') ~= expectedMarker or (value or '') ~= expectedValue then
  return 0
end

redis.call('SET', key, newValue)
redis.call('SET', markerKey, newMarker)

-- A log has the same index in KEYS and in ARGV. Each of its entries is two doubles.
local FIRST_LOG, ENTRY_BYTES = 3, 16
for index = FIRST_LOG, #KEYS do
  local logKey, log = KEYS[index], fromHex(ARGV[index])
  redis.call('DEL', logKey)
  for offset = 1, #log, ENTRY_BYTES do
    redis.call('RPUSH', logKey, log:sub(offset, offset + ENTRY_BYTES - 1))
  end
end

for _, name in ipairs(KEYS) do
  redis.call('PEXPIREAT', name, expiryMs)
end
return 1`;
