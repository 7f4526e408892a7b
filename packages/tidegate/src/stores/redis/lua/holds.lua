-- Holds: the units of a key that leases and reservations hold. Twin of algorithms/holds.ts.

local pack, unpackNumbers, sub, LARGEST, now, HOLD, HOLD_SIZE, MAX_HOLDS = ...

-- Stands for reservations in the place of a node's id.
local NO_NODE = '        '
-- Time to retry for a request that lacks only held units, in microseconds.
local HELD_RETRY_US = 1000000

-- Returns the end and the last reset of the ledger at `offset` of a value, and the first and last position of its
-- holds; nil if it has refunds or is malformed. See ledger.lua.
local function readHolds(value, offset)
  if not value or #value < offset then return 0, 0, 1, 0 end
  if #value < offset + 23 then return nil end
  local ends, resetAt, nodes = unpackNumbers('<ddd', value, offset)
  local isRead = nodes >= 0 and nodes % 1 == 0 and ends >= 0 and ends < LARGEST and resetAt >= 0 and resetAt < LARGEST
  if not (isRead and offset + 23 + HOLD_SIZE * nodes == #value) then return nil end
  if ends <= now then return ends, 0, 1, 0 end
  return ends, resetAt, offset + 24, #value
end

-- Adds units to the hold of a reservation that ends at `ends`, among the holds in value[first..last]; below 0,
-- removes them. Returns the new holds, and whether that one is among them.
local function withHold(value, first, last, since, ends, ttlUs, units)
  local kept, total, spanEnd = '', units, ends + -ends % ttlUs
  for position = first, last, HOLD_SIZE do
    local at, _, held, own, node = unpackNumbers(HOLD, value, position)
    if own == spanEnd and at == since and node == NO_NODE then
      total = total + held
    elseif own > now then
      kept = kept .. sub(value, position, position + HOLD_SIZE - 1)
    end
  end
  if total <= 0 or #kept >= MAX_HOLDS * HOLD_SIZE then return kept, false end
  return kept .. pack(HOLD, since, 0, total, spanEnd, NO_NODE), true
end

-- Returns the units of a key that are held. Calls `each`, if there is one, with instant, units and node of each hold.
local function heldOf(state, each)
  local holds, total = state.ledger and state.ledger.holds or '', 0
  for position = 1, #holds, HOLD_SIZE do
    local at, _, held, ends, node = unpackNumbers(HOLD, holds, position)
    if ends > now and held > 0 and held < LARGEST then
      total = total + held
      if each then each(at, held, node) end
    end
  end
  return total
end

-- Returns the start of a key's newest period, or 0.
local function latestStart(state)
  local latest, kinds = 0, state.policy.kinds
  for i = 1, #kinds do
    local start = state.s[state.policy.ats[i]]
    if kinds[i].period and start > latest then latest = start end
  end
  return latest
end

return NO_NODE, readHolds, withHold, heldOf, latestStart, HELD_RETRY_US
