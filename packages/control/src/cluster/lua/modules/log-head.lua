-- The log of changes has two keys: a sorted set of changes, scored by position, and a head that describes that set.
-- The head is the string "digest|position|size|secret|compactedAt|lastAt|createdMs". See LogHead in cluster.ts.

local LogHead = {}

local PATTERN = '^(%d+)|(%d+)|(%d+)|([^|]*)|([%d:.TZ-]*)|([%d:.TZ-]*)|?(%d*)$'

-- Returns the head of a log whose set has `size` changes. `stored` is false if the key is missing.
function LogHead.parse(stored, size)
  local digest, position, storedSize, secret, compactedAt, lastAt, createdMs = string.match(stored or '', PATTERN)

  -- If either key was evicted or damaged, the log is lost. Its size then serves as its digest: that is right for an
  -- empty set, and otherwise does not fit the remaining changes, so that a reader notices the damage.
  local isLost = tonumber(storedSize or -1) ~= size
  if isLost then
    digest, position = size, 0
    secret, compactedAt, lastAt, createdMs = '', '', '', ''
  end

  return {
    isLost = isLost,
    digest = tonumber(digest),
    position = tonumber(position),
    secret = secret,
    compactedAt = compactedAt,
    lastAt = lastAt,
    createdMs = createdMs,
  }
end

function LogHead.read(key, size)
  -- Unlike GET, MGET does not fail on a value of another type.
  local stored = redis.call('MGET', key)[1]
  local head = LogHead.parse(stored, size)
  return head
end

function LogHead.write(key, head, size)
  local digest = string.format('%.0f', head.digest)
  local fields = { digest, head.position, size, head.secret, head.compactedAt, head.lastAt, head.createdMs }
  redis.call('SET', key, table.concat(fields, '|'))
end

return LogHead
