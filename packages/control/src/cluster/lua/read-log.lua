-- Returns the head of the log, and a page of the changes after a position. redis-log.ts decodes the reply.

local LogHead = require('log-head')
local SortedSet = require('sorted-set')

local headKey, changesKey, watchedKey = KEYS[1], KEYS[2], KEYS[3]
local knownDigest, after, maxBytes = tonumber(ARGV[1]), ARGV[2], tonumber(ARGV[3])

local MAX_ENTRIES = 500

-- Returns the changes of the page, and the position of the last one if the page is full; otherwise ''.
local function readPage()
  local found = redis.call('ZRANGEBYSCORE', changesKey, '(' .. after, '(+inf', 'WITHSCORES', 'LIMIT', 0, MAX_ENTRIES)
  local entries, bytes, continueAfter = {}, 0, ''
  for i = 1, #found, 2 do
    local change, position = found[i], found[i + 1]
    entries[#entries + 1] = change
    bytes = bytes + #change
    if bytes >= maxBytes or #entries == MAX_ENTRIES then
      continueAfter = position
      break
    end
  end
  return entries, continueAfter
end

local size, failure = SortedSet.repair(changesKey)
if failure then
  return failure
end
-- Every node polls this script, and some providers bill the commands inside it. So one command reads both keys.
local storedHead, watched = unpack(redis.call('MGET', headKey, watchedKey))
local head = LogHead.parse(storedHead, size)

local entries, continueAfter = {}, ''
if head.digest ~= knownDigest then
  local pageEntries, pageEnd = readPage()
  entries, continueAfter = pageEntries, pageEnd
end

-- The user may lack the permission for INFO.
local info = tostring(redis.pcall('INFO', 'server'))
local runId, uptimeSeconds = string.match(info, 'run_id:(%x+).-uptime_in_seconds:(%d+)')

local digest = string.format('%.0f', head.digest)
local state = { digest, head.secret, head.compactedAt, head.lastAt, head.createdMs, runId or '', uptimeSeconds or '' }
return { state, redis.call('TIME'), head.position, entries, continueAfter, watched and 1 or 0 }
