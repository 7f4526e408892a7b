-- For algorithms with more state than a few numbers: a log or permits, in a Redis key of their own. limit.renewed is
-- true if that key may be new, and so without an expiry.

local call = ...

-- Deletes a key if it exists. DEL counts as a write even if the key is missing, and a full Redis accepts more writes
-- from a script that has already written. New keys would then fill it further.
local function drop(key)
  if call('EXISTS', key) == 1 then call('DEL', key) end
end

-- Returns the end of the Redis key for the log or the permits of limit i: its name, or else its rule, with a number if
-- limits before it have the same rule.
local function entriesName(limits, i)
  local limit, count = limits[i], 1
  if limit.name then return limit.name end
  for n = 1, i - 1 do
    if not limits[n].name and limits[n].rule == limit.rule then count = count + 1 end
  end
  return limit.rule .. (count > 1 and '#' .. count or '')
end

-- Entries read at a time.
local CHUNK = 32

return drop, entriesName, CHUNK
