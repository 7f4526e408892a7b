-- The metadata of a key, which most keys do not have. Twin of algorithms/state/metadata.ts. It has these fields:
--
--   choice                   the plan or the list of limits, and the grants, of the key's last check; or ''
--   blockedUntil, blockUs    the end of its block, and the whole length of that block; or 0
--   inactive, merged         the counts of limits that the key had earlier (counts.lua), once they are loaded
--   inactiveText             their stored form. It is decoded only if the limits change
--   inactiveUntil            when they have all expired; or 0
--
-- For speed, the table grows in steps, as a command needs them:
--   shared     many keys use one read-only table (`isShared`), with only a choice
--   own        after unshare(), the key has a table that it may change
--   loaded     after loadInactive(), `inactive` and `merged` take the place of `inactiveText`
--
-- It is stored at the start of the key's value. Only a key with a block or inactive counts has the piece from "!" on,
-- which also keeps the first stage away from it. Numbers are doubles.
--
--   "!" | blockedUntil | blockUs | inactiveUntil | bytes of inactiveText | inactiveText | optional "choice@" | rules
--   inactiveText:   merged.units | merged.from | merged.ends | the inactive counts

local Call = require('call')
local Counts = require('counts')
local Numbers = require('numbers')
local StoredSpans = require('sliding-window/stored-spans')

local Metadata = {}

local now = Call.now

local MARKER = '!'

-- blockedUntil, blockUs, inactiveUntil, and the bytes of inactiveText
local HEAD_FORMAT = '<dddd'
local HEAD_NUMBERS = 4
local HEAD_BYTES = 1 + HEAD_NUMBERS * Numbers.BYTES -- with the marker

-- units, from, ends
local MERGED_FORMAT = '<ddd'
local MERGED_NUMBERS = 3
local MERGED_BYTES = MERGED_NUMBERS * Numbers.BYTES

-- Keys without metadata share this table. Shared metadata must not be changed: call unshare() first.
Metadata.NONE = { choice = '', blockedUntil = 0, inactiveUntil = 0, isShared = true }

-- Returns the metadata that the keys of a policy share if they have only its choice.
function Metadata.forChoice(choice)
  return { choice = choice, blockedUntil = 0, inactiveUntil = 0, isShared = true }
end

-- Returns the metadata of a key, to change it. If it was shared, the key first gets a copy of its own.
local function unshare(key)
  if key.metadata.isShared then
    key.metadata = { choice = key.metadata.choice, blockedUntil = 0, blockUs = 0, inactiveUntil = 0, inactiveText = '' }
  end
  return key.metadata
end

-- Reads the piece that begins with the marker. Returns the offset after it; nil if it is malformed.
local function readBlockAndInactive(key)
  local value = key.value
  local head = #value > HEAD_BYTES and Numbers.read(value, #MARKER + 1, HEAD_NUMBERS)
  if not head then
    return nil
  end
  local blockedUntil, blockUs, inactiveUntil, textBytes = unpack(head)
  if textBytes % 1 ~= 0 or textBytes > #value then
    return nil
  end

  local metadata = unshare(key)
  if blockedUntil > now then
    -- After a step back of the clock, a block lasts no longer than its whole length.
    metadata.blockedUntil, metadata.blockUs = math.min(blockedUntil, now + blockUs), blockUs
  end
  if inactiveUntil > now then
    metadata.inactiveUntil = inactiveUntil
    metadata.inactiveText = string.sub(value, HEAD_BYTES + 1, HEAD_BYTES + textBytes)
  end
  return HEAD_BYTES + textBytes + 1
end

-- Sets the metadata of a key from its value, without the parts that have expired. Returns the offset of the value's
-- rules; nil if it is malformed.
function Metadata.read(key)
  local offset = 1
  if string.sub(key.value, 1, #MARKER) == MARKER then
    offset = readBlockAndInactive(key)
    if not offset then
      return nil
    end
  end

  local choice, rulesAt = string.match(key.value, '^([^@|]+)@()', offset)
  if not choice then
    return offset
  end
  unshare(key).choice = choice
  return rulesAt
end

-- Whether a key's value is stored under these rules.
function Metadata.hasRules(value, rules)
  local rulesAt = Metadata.read({ value = value, metadata = Metadata.NONE })
  return rulesAt and string.sub(value, rulesAt, rulesAt + #rules) == rules .. '|'
end

-- Returns the inactive counts of a key, to change them, and its merged count.
function Metadata.loadInactive(key)
  local metadata = unshare(key)
  if not metadata.inactive then
    local text, trailer = StoredSpans.split(metadata.inactiveText)
    local merged = #text > MERGED_BYTES and Numbers.read(text, 1, MERGED_NUMBERS) or { 0, 0, 0 }
    local units, from, ends = unpack(merged)
    metadata.merged = { units = units, from = from, ends = ends }
    metadata.inactive = Counts.decode(text, MERGED_BYTES + 1, key.name, trailer) or {}
  end
  return metadata.inactive, metadata.merged
end

local function encodeInactive(metadata)
  local isLoaded = metadata.inactive and metadata.inactiveUntil > 0
  if not isLoaded then
    return metadata.inactiveText
  end
  local merged = metadata.merged
  return struct.pack(MERGED_FORMAT, merged.units, merged.from, merged.ends) .. Counts.encode(metadata.inactive)
end

-- Returns the text before the states in a key's value, and the instant until which its metadata is needed, or 0.
function Metadata.encodeHeader(key)
  local metadata, policy = key.metadata, key.policy
  local header = policy.header
  if metadata.choice ~= policy.choice then
    header = (metadata.choice == '' and '' or metadata.choice .. '@') .. policy.rules .. '|'
  end
  if metadata.blockedUntil == 0 and metadata.inactiveUntil == 0 then
    return header, 0
  end

  local text = encodeInactive(metadata)
  local head = struct.pack(HEAD_FORMAT, metadata.blockedUntil, metadata.blockUs, metadata.inactiveUntil, #text)
  return MARKER .. head .. text .. header, math.max(metadata.blockedUntil, metadata.inactiveUntil)
end

-- Returns the microseconds until a key's block ends; 0 if it is not blocked.
function Metadata.blockedFor(key)
  return key.metadata.blockedUntil > now and key.metadata.blockedUntil - now or 0
end

-- Blocks a key, unless its present block lasts longer.
function Metadata.block(key, blockUs)
  local metadata = unshare(key)
  if now + blockUs > metadata.blockedUntil then
    metadata.blockedUntil, metadata.blockUs = now + blockUs, blockUs
  end
end

function Metadata.unblock(key)
  local metadata = unshare(key)
  metadata.blockedUntil, metadata.blockUs = 0, 0
end

-- Remembers that a key was checked under the choice of its policy.
function Metadata.storeChoice(key)
  if key.metadata.isShared then
    key.metadata = key.policy.metadata
  else
    key.metadata.choice = key.policy.choice
  end
end

-- Undoes storeChoice().
function Metadata.restoreChoice(key, choice)
  unshare(key).choice = choice
end

return Metadata
