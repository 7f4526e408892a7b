-- Holds: the units of a key that reservations hold. Twin of algorithms/state/holds.ts.

local pack, unpackNumbers, sub, LARGEST, now, ENTRY, ENTRY_SIZE, NO_NAME = ...

-- Maximum number of holds of a key. The units of further ones count as spent.
local MAX_HOLDS = 128
-- Time to retry for a request that lacks only held units, in microseconds.
local HELD_RETRY_US = 1000000

-- Returns the end and the last reset of the ledger at `offset` of a value, and the first and last position of its
-- entries; nil if it has refunds or is malformed. See ledger.lua.
local function locateEntries(value, offset)
  if not value or #value < offset then
    return 0, 0, 1, 0
  end
  if #value < offset + 23 then
    return nil
  end
  local ends, resetAt, count = unpackNumbers('<ddd', value, offset)
  local isRead = count >= 0 and count % 1 == 0 and ends >= 0 and ends < LARGEST and resetAt >= 0 and resetAt < LARGEST
  if not (isRead and offset + 23 + ENTRY_SIZE * count == #value) then
    return nil
  end
  if ends <= now then
    return ends, 0, 1, 0
  end
  return ends, resetAt, offset + 24, #value
end

-- Adds units to the hold of a reservation that ends at `ends`, among the entries in value[first..last]; below 0,
-- removes them. Returns the new entries, and whether that hold is among them.
local function withHold(value, first, last, since, ends, ttlUs, units)
  local kept, others, total, holdEnd = '', 0, units, ends + -ends % ttlUs
  for position = first, last, ENTRY_SIZE do
    local at, _, held, entryEnd, name = unpackNumbers(ENTRY, value, position)
    local isHold = name == NO_NAME
    if isHold and entryEnd == holdEnd and at == since then
      total = total + held
    elseif not isHold or entryEnd > now then
      kept = kept .. sub(value, position, position + ENTRY_SIZE - 1)
      if isHold then
        others = others + 1
      end
    end
  end
  if total <= 0 or others >= MAX_HOLDS then
    return kept, false
  end
  return kept .. pack(ENTRY, since, 0, total, holdEnd, NO_NAME), true
end

-- Returns the units of a key that are held. Calls `each`, if there is one, with the instant and the units of each hold.
local function heldOf(state, each)
  local entries, total = state.ledger and state.ledger.entries or '', 0
  for position = 1, #entries, ENTRY_SIZE do
    local at, _, held, ends, name = unpackNumbers(ENTRY, entries, position)
    if name == NO_NAME and ends > now and held > 0 and held < LARGEST then
      total = total + held
      if each then
        each(at, held)
      end
    end
  end
  return total
end

-- Returns the start of a key's newest period, or 0.
local function latestStart(state)
  local latest, kinds = 0, state.policy.kinds
  for i = 1, #kinds do
    local start = state.s[state.policy.ats[i]]
    if kinds[i].period and start > latest then
      latest = start
    end
  end
  return latest
end

return locateEntries, withHold, heldOf, latestStart, HELD_RETRY_US
