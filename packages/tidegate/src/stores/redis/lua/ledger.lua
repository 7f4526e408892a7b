-- The ledger of a key: its last reset, its holds (holds.lua), its tallies (certain-excess.lua) and its refunds
-- (refunds.lua). It follows the numbers in the key's value, and most keys have none.
--
-- Format: three doubles: the end of the ledger, the instant of the last reset, and the number of entries. Each entry
-- has four doubles and eight characters:
--   a hold    start of its period, 0,     units, end, NO_NAME
--   a tally   start of its window, total, 0,     end, its name
-- Then, if there are refunds, the id of the rules that they belong to and the refunds of all limits.

local unpackNumbers, sub, LARGEST, now, readRefunds, withHold = ...

-- The format of an entry, and its bytes.
local ENTRY = '<ddddc8'
local ENTRY_SIZE = 40
local NO_NAME = '        '

-- Reads the ledger that follows the numbers of a state at `position`, unless it has ended. Returns its end; 0 if it is
-- malformed.
local function loadLedger(state, position)
  local value, from = state.value, position + 24
  if from > #value + 1 or (#value - position) % 8 ~= 7 then
    return 0
  end
  local ends, resetAt, count = unpackNumbers('<ddd', value, position)
  local to = from + ENTRY_SIZE * count
  if not (ends >= 0 and ends < LARGEST and resetAt >= 0 and resetAt < LARGEST) then
    return 0
  end
  if not (count >= 0 and count % 1 == 0 and to <= #value + 1) then
    return 0
  end
  if ends <= now then
    -- It stays as it is, as in plain-checks.lua: the clock may step back.
    state.ended = sub(value, position)
    return ends
  end
  local entries = from < to and sub(value, from, to - 1) or ''
  -- The refunds stay a string until openLedger() is called.
  state.ledger = { ends = ends, resetAt = resetAt, entries = entries, refunds = to <= #value and sub(value, to) }
  return ends
end

-- Returns the ledger of a key, to change it. If there is none, creates one.
local function openLedger(state)
  local ledger = state.ledger or { ends = 0, resetAt = 0, entries = '', refunds = false }
  if ledger.refunds and type(ledger.refunds) == 'string' then
    ledger.refunds = readRefunds(state, ledger.refunds)
  end
  state.ledger = ledger
  return ledger
end

-- Like withHold(), for the state of a key.
local function changeHold(state, since, ends, ttlUs, units)
  local ledger = state.ledger or openLedger(state)
  local entries, isAdded = withHold(ledger.entries, 1, #ledger.entries, since, ends, ttlUs, units)
  ledger.entries = entries
  if isAdded and ends > ledger.ends then
    ledger.ends = ends
  end
end

return ENTRY, ENTRY_SIZE, NO_NAME, loadLedger, openLedger, changeHold
