-- The ledger of a key: its last reset, the units that reservations hold (holds.lua), its tallies of doubtful denials
-- (tallies.lua), and the refunds to its token buckets (refunds.lua). Twin of memory/key-ledgers.ts.
--
-- Most keys have no ledger. It follows the states in the key's value, and all its numbers are doubles:
--
--   head      end of the ledger | instant of the last reset | number of entries
--   a hold    start of its period | 0     | units | end | eight spaces
--   a tally   start of its window | total | 0     | end | its name, in eight characters
--   then      the refunds, if there are any
--
-- In memory it is { ends, resetAt, entries, refunds }, where the entries stay one string. Few commands need the
-- refunds, so they are decoded late. Read them only after open():
--
--   false     there are none
--   a string  their stored text, until open() has run
--   a list    the refunds of each limit, after that

local Call = require('call')
local Numbers = require('numbers')
local Refunds = require('refunds')

local Ledger = {}

local now = Call.now

local HEAD_FORMAT = '<ddd'
local HEAD_BYTES = 3 * Numbers.BYTES

Ledger.ENTRY_FORMAT = '<ddddc8'
Ledger.ENTRY_BYTES = 4 * Numbers.BYTES + 8
Ledger.HOLD_NAME = '        ' -- an entry with a blank name is a hold; any other is a tally

-- In these functions, `offset` is the first byte of the ledger in a key's value.

local function hasValidSize(value, offset)
  return #value >= offset + (HEAD_BYTES - 1) and (#value - offset + 1) % Numbers.BYTES == 0
end

-- Returns the end of a ledger, its last reset, and the offset after its entries; nil if it is malformed.
local function readHead(value, offset)
  if not hasValidSize(value, offset) then
    return nil
  end

  local ends, resetAt, count = struct.unpack(HEAD_FORMAT, value, offset)
  local refundsAt = offset + HEAD_BYTES + Ledger.ENTRY_BYTES * count
  local hasValidCount = count >= 0 and count % 1 == 0 and refundsAt <= #value + 1
  if not (hasValidCount and Numbers.isInRange(ends) and Numbers.isInRange(resetAt)) then
    return nil
  end
  return ends, resetAt, refundsAt
end

-- Sets `key.ledger` from the key's value, unless the ledger has ended. Returns its end; nil if it is malformed.
function Ledger.load(key, offset)
  local value = key.value
  local ends, resetAt, refundsAt = readHead(value, offset)
  if not ends then
    return nil
  end

  if ends <= now then
    -- It is written back unchanged, because the clock may step back.
    key.endedLedger = string.sub(value, offset)
    return ends
  end

  key.ledger = {
    ends = ends,
    resetAt = resetAt,
    entries = string.sub(value, offset + HEAD_BYTES, refundsAt - 1),
    refunds = refundsAt <= #value and string.sub(value, refundsAt),
  }
  return ends
end

-- Returns the ledger of a key with its refunds decoded, to change it. If the key has none, creates one.
function Ledger.open(key)
  local ledger = key.ledger or { ends = 0, resetAt = 0, entries = '', refunds = false }
  if ledger.refunds and type(ledger.refunds) == 'string' then
    ledger.refunds = Refunds.decode(key, ledger.refunds)
  end
  key.ledger = ledger
  return ledger
end

-- Keeps the refunds of a key for as long as a new receipt may be used. Returns the refunds so far, if there are any.
function Ledger.keepRefunds(key, receiptUs)
  if not key.policy.hasTokenBucket then
    return nil
  end

  local ledger = Ledger.open(key)
  if now + receiptUs > ledger.ends then
    ledger.ends = now + receiptUs
  end
  return ledger.refunds
end

function Ledger.encodeHead(ends, resetAt, entries)
  return struct.pack(HEAD_FORMAT, ends, resetAt, #entries / Ledger.ENTRY_BYTES)
end

-- Returns the stored form of a key's ledger.
function Ledger.encode(key)
  local ledger = key.ledger
  local refunds = ledger.refunds
  if refunds and type(refunds) ~= 'string' then
    refunds = Refunds.encode(refunds, key.policy)
  end

  local head = Ledger.encodeHead(ledger.ends, ledger.resetAt, ledger.entries)
  return head .. ledger.entries .. (refunds or '')
end

-- The fast path for simple checks and takes (plain-key.lua, plain-takes.lua) builds no table for a key. It copies the
-- ledger as text, and reads only what it needs with the functions below.

-- Whether anything follows the head.
function Ledger.hasBody(value, offset)
  return #value >= offset + HEAD_BYTES
end

-- Returns only the end of a ledger, unchecked; false if no ledger has this size.
function Ledger.readEnd(value, offset)
  return hasValidSize(value, offset) and struct.unpack('<d', value, offset)
end

-- Returns the end, the last reset and the entries of a ledger. A missing one counts as empty.
-- Returns nil if it has refunds or is malformed, which the fast path cannot handle.
function Ledger.readWithoutRefunds(value, offset)
  if not value or #value < offset then
    return 0, 0, ''
  end

  local ends, resetAt, refundsAt = readHead(value, offset)
  if not ends or refundsAt <= #value then
    return nil
  end
  if ends <= now then
    return ends, 0, ''
  end
  return ends, resetAt, string.sub(value, offset + HEAD_BYTES)
end

return Ledger
