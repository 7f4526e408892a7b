-- Sliding logs and concurrency limits need more than a few numbers. They keep their entries (the log, or the permits)
-- in a Redis key of their own, so that a check need not copy them all. For one key, such a limit has these fields:
--
--   entries         the name of that Redis key
--   isReadOnly      true if the key was read for a peek, which must not write
--   skip            how many of the first entries count as removed, although a peek had to leave them; otherwise 0
--   mayLackExpiry   true after a write that may have created the Redis key

local Entries = {}

-- The state of such a limit begins with the units in all its entries.
Entries.UNITS = 1

-- The number of entries to read at a time.
Entries.CHUNK = 32

-- A `skip` beyond all entries.
Entries.SKIP_ALL = 2 ^ 31

-- The number of entries to pass to one command. Lua cannot unpack many more.
local MAX_PUSHED = 1000

-- Makes a limit of a policy a metatable, so that the limits of its keys can inherit from it.
function Entries.makeInheritable(limit)
  limit.__index = limit
end

-- Gives a key limits of its own. Those with entries get the fields above, and inherit the others from the policy's.
function Entries.bindLimits(key, isPeek)
  local limits = { unpack(key.policy.limits) }
  for index = 1, #limits do
    local limit = limits[index]
    if limit.suffix then
      local own = { entries = key.name .. limit.suffix, isReadOnly = isPeek, skip = 0, mayLackExpiry = false }
      limits[index] = setmetatable(own, limit)
    end
  end
  key.limits = limits
end

-- Lets limits that were bound for a peek write their entries.
function Entries.allowWrites(limits)
  for index = 1, #limits do
    if limits[index].entries then
      limits[index].isReadOnly, limits[index].skip = false, 0
    end
  end
end

-- DEL counts as a write even if the key is missing, and a full Redis accepts more writes from a script that has already
-- written. New keys would then fill it further. So this looks first.
function Entries.delete(name)
  if redis.call('EXISTS', name) == 1 then
    redis.call('DEL', name)
  end
end

local function replaceLog(name, source)
  local log = redis.call('LRANGE', source, 0, -1)
  Entries.delete(name)
  for first = 1, #log, MAX_PUSHED do
    redis.call('RPUSH', name, unpack(log, first, math.min(first + MAX_PUSHED - 1, #log)))
  end
end

local function replacePermits(name, source)
  local membersAndScores = redis.call('ZRANGE', source, 0, -1, 'WITHSCORES')
  Entries.delete(name)
  for index = 1, #membersAndScores, 2 do
    local member, score = membersAndScores[index], membersAndScores[index + 1]
    redis.call('ZADD', name, score, member)
  end
end

-- Gives a limit a copy of the entries in the Redis key `source`. Without a source it gets none: its own Redis key may
-- still hold those of a count that was reset or merged.
function Entries.replace(limit, source)
  if source == limit.entries then
    return
  end

  -- A peek reads the source in place.
  if limit.isReadOnly then
    limit.entries = source or limit.entries
    limit.skip = source and 0 or Entries.SKIP_ALL
    return
  end

  if not source then
    Entries.delete(limit.entries)
  elseif limit.kind == 'sliding-log' then
    replaceLog(limit.entries, source)
  else
    replacePermits(limit.entries, source)
  end
  limit.mayLackExpiry = true
end

return Entries
