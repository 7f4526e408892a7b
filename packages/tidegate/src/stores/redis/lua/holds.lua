-- Holds: the units of a key that open reservations hold, and that may still come back. Twin of
-- algorithms/state/holds.ts.
--
-- Reservations that began in the same period and end at about the same time share one hold, so a key needs no list of
-- its reservations. Each hold is an entry in the key's ledger, which also has entries of other names (ledger.lua):
--
--   start of its period | 0 | units | end | HOLD_NAME

local Call = require('call')
local Ledger = require('ledger')
local Numbers = require('numbers')
local WindowCount = require('window-count')

local Holds = {}

local now = Call.now
local ENTRY_FORMAT, ENTRY_BYTES, HOLD_NAME = Ledger.ENTRY_FORMAT, Ledger.ENTRY_BYTES, Ledger.HOLD_NAME

-- The most holds of one key. The units of further ones count as spent.
local MAX_HOLDS = 128

-- The time to retry for a request that lacks only held units.
Holds.RETRY_US = 1000000

-- The end of a reservation is rounded up to a multiple of its ttl, so that many share one hold. With a ttl of 60 s,
-- all that end between 12:00:01 and 12:01:00 share the hold that ends at 12:01:00.
local function endOfHold(reservation)
  return reservation.ends + -reservation.ends % reservation.ttlUs
end

-- Adds units to the hold of a reservation, or removes them if they are below 0. It also drops the holds that have
-- ended. Returns the new entries, and whether that hold is among them.
-- `reservation` has the `periodStart` of its units, the instant at which it `ends`, and its `ttlUs`.
function Holds.change(entries, reservation, addedUnits)
  local ownEnd = endOfHold(reservation)
  local ownUnits, kept, otherHolds = addedUnits, '', 0

  for offset = 1, #entries, ENTRY_BYTES do
    local periodStart, _, units, ends, name = struct.unpack(ENTRY_FORMAT, entries, offset)
    local isHold = name == HOLD_NAME
    if isHold and ends == ownEnd and periodStart == reservation.periodStart then
      ownUnits = ownUnits + units
    elseif not isHold or ends > now then
      kept = kept .. string.sub(entries, offset, offset + ENTRY_BYTES - 1)
      otherHolds = otherHolds + (isHold and 1 or 0)
    end
  end

  if ownUnits <= 0 or otherHolds >= MAX_HOLDS then
    return kept, false
  end
  return kept .. struct.pack(ENTRY_FORMAT, reservation.periodStart, 0, ownUnits, ownEnd, HOLD_NAME), true
end

-- Like change(), for the ledger of a key. That then lasts at least as long as the reservation.
function Holds.changeKey(key, reservation, addedUnits)
  local ledger = key.ledger or Ledger.open(key)
  local entries, isHeld = Holds.change(ledger.entries, reservation, addedUnits)
  ledger.entries = entries
  if isHeld and reservation.ends > ledger.ends then
    ledger.ends = reservation.ends
  end
end

-- Returns the holds of a key that have not ended, each with its `periodStart` and its `units`.
function Holds.list(key)
  local entries, holds = key.ledger and key.ledger.entries or '', {}
  for offset = 1, #entries, ENTRY_BYTES do
    local periodStart, _, units, ends, name = struct.unpack(ENTRY_FORMAT, entries, offset)
    if name == HOLD_NAME and ends > now and units > 0 and units < Numbers.LARGEST then
      holds[#holds + 1] = { periodStart = periodStart, units = units }
    end
  end
  return holds
end

-- Returns the held units of a key. `since` is optional, and leaves out the periods that started before it.
function Holds.heldUnits(key, since)
  if not key.ledger then
    return 0
  end

  local total = 0
  for _, hold in ipairs(Holds.list(key)) do
    if not since or hold.periodStart >= since then
      total = total + hold.units
    end
  end
  return total
end

-- Returns the start of a key's newest fixed or calendar window, or 0. That is the period of the units taken now.
function Holds.latestStart(key)
  local latest, limits = 0, key.policy.limits
  for index = 1, #limits do
    local start = limits[index].algorithm.hasPeriods and key.states[index][WindowCount.START]
    if start and start > latest then
      latest = start
    end
  end
  return latest
end

return Holds
