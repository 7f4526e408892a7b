-- For algorithms with more state than a few numbers: a log or permits, in a Redis key of their own. limit.renewed is
-- true if that key may be new, and so without an expiry. In a peek, limit.skip is set: the key is then not written,
-- and its first `skip` entries count as removed.

local call = ...

-- Deletes a key if it exists. DEL counts as a write even if the key is missing, and a full Redis accepts more writes
-- from a script that has already written. New keys would then fill it further.
local function drop(key)
  if call('EXISTS', key) == 1 then
    call('DEL', key)
  end
end

-- Entries read at a time.
local CHUNK = 32

-- A `skip` of all entries.
local SKIP_ALL = 2 ^ 31

return drop, CHUNK, SKIP_ALL
