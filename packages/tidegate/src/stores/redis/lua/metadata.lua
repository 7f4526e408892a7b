-- The metadata of a key: the choice of its last charge, its block, and the counts of limits that are not in force. Twin
-- of algorithms/state/metadata.ts.
--
-- A value with a block or inactive counts begins with "!", so plain-checks.lua skips it. Then follow doubles: the
-- end of the block, its whole length, the end of all inactive counts, and the length of their text. That text has the
-- three numbers of the merged count, the ids of the inactive counts with ";" between them, "|", and their numbers.
-- It is read only if the limits change.
-- The choice and "@" come last, before the rules.

local min, pack, match, sub, now, parseLimit, readNumbers = ...

-- Bytes before the text of the inactive counts.
local METADATA_SIZE = 33

-- Keys without metadata share this, and keys with only a choice that of their policy. Change only ownMetadata().
local NO_METADATA = { choice = '', blockedUntil = 0, inactiveUntil = 0, isShared = true }

local function ownMetadata(state)
  if state.metadata.isShared then
    state.metadata = { choice = state.metadata.choice, blockedUntil = 0, blockUs = 0, inactiveUntil = 0, text = '' }
  end
  return state.metadata
end

-- Reads the metadata of a state's value, as it is now. Returns the position of its rules; nil if it is malformed.
local function readMetadata(state)
  local value, position = state.value, 1
  if sub(value, 1, 1) == '!' then
    local head = #value > METADATA_SIZE and readNumbers(4, value, 2)
    if not head or head[4] % 1 ~= 0 or head[4] > #value then
      return nil
    end
    local metadata = ownMetadata(state)
    position = METADATA_SIZE + 1 + head[4]
    if head[1] > now then
      metadata.blockedUntil, metadata.blockUs = min(head[1], now + head[2]), head[2]
    end
    if head[3] > now then
      metadata.inactiveUntil, metadata.text = head[3], sub(value, METADATA_SIZE + 1, position - 1)
    end
  end
  local choice, after = match(value, '^([^@|]+)@()', position)
  if choice then
    ownMetadata(state).choice = choice
  end
  return after or position
end

-- Reads limits and their numbers as counts: { id, limit, s }. Also returns the position after them. Returns nil if the
-- text is malformed.
local function readCounts(text, position, key)
  local ids, at = match(text, '^([%w,;/_+.=~-]*)|()', position)
  if not ids then
    return nil
  end
  local counts = {}
  for id in string.gmatch(ids, '[^;]+') do
    local limit, i = parseLimit(id), #counts + 1
    local s = limit and i <= 64 and #text >= at - 1 + 8 * limit.width and readNumbers(limit.width, text, at)
    if not s then
      return nil
    end
    at = at + 8 * limit.width
    counts[i] = { id = limit.countId, index = i, limit = limit, s = s }
    if limit.kind == 'sl' or limit.kind == 'cc' then
      limit.entries = key .. ':' .. counts[i].id
    end
  end
  return counts, at
end

-- Returns the inactive counts of a key, to change them, and its merged count: { units, from, until }.
local function loadInactive(state)
  local metadata = ownMetadata(state)
  if not metadata.inactive then
    metadata.merged = #metadata.text > 24 and readNumbers(3, metadata.text, 1) or { 0, 0, 0 }
    metadata.inactive = readCounts(metadata.text, 25, state.key) or {}
  end
  return metadata.inactive, metadata.merged
end

-- Returns the text before the numbers of a state, and the instant from which it is of no use.
local function buildHead(state)
  local metadata, policy = state.metadata, state.policy
  local ends = metadata.blockedUntil > metadata.inactiveUntil and metadata.blockedUntil or metadata.inactiveUntil
  if ends == 0 and metadata.choice == policy.choice then
    return policy.header, 0
  end
  local head, text = (metadata.choice == '' and '' or metadata.choice .. '@') .. policy.rules .. '|', metadata.text
  if metadata.inactive and metadata.inactiveUntil > 0 then
    local ids, numbers = {}, ''
    for i, count in ipairs(metadata.inactive) do
      ids[i], numbers = count.limit.text, numbers .. pack('<' .. string.rep('d', #count.s), unpack(count.s))
    end
    text = pack('<ddd', unpack(metadata.merged)) .. table.concat(ids, ';') .. '|' .. numbers
  end
  if ends > 0 then
    head = '!' .. pack('<dddd', metadata.blockedUntil, metadata.blockUs, metadata.inactiveUntil, #text) .. text .. head
  end
  return head, ends
end

-- Returns the us until a key's block ends; 0 if it is not blocked.
local function blockedFor(state)
  local left = state.metadata.blockedUntil - now
  return left > 0 and left or 0
end

-- Blocks a key, unless its block lasts longer. Without `us`, ends its block.
local function block(state, us)
  local metadata = ownMetadata(state)
  if not us then
    metadata.blockedUntil, metadata.blockUs = 0, 0
  elseif now + us > metadata.blockedUntil then
    metadata.blockedUntil, metadata.blockUs = now + us, us
  end
end

-- Stores the choice of a charge.
local function choose(state)
  if state.metadata.isShared then
    state.metadata = state.policy.metadata
  else
    state.metadata.choice = state.policy.choice
  end
end

return NO_METADATA, readMetadata, readCounts, loadInactive, buildHead, blockedFor, block, choose
