-- The ledger of a key: its last reset, its holds (see holds.lua) and its refunds (see refunds.lua).
-- It follows the numbers in the key's value, and most keys have none.
--
-- Format: doubles: the end of the ledger, the instant of the last reset, and the number of holds. For each hold, the
-- latest last: its instant, the units wanted, the units held, its end, and the node's id of eight characters. Then, if
-- there are refunds, the id of the rules that they belong to and the refunds of all limits.

local unpackNumbers, sub, LARGEST, now, readRefunds, withHold = ...

-- The format of one hold, its bytes, and the maximum number of holds.
local HOLD = '<ddddc8'
local HOLD_SIZE = 40
local MAX_HOLDS = 128

-- Reads the ledger that follows the numbers of a state at `position`, unless it has ended. Returns its end; 0 if it is
-- malformed.
local function loadLedger(state, position)
  local value, from = state.value, position + 24
  if from > #value + 1 or (#value - position) % 8 ~= 7 then return 0 end
  local ends, resetAt, nodes = unpackNumbers('<ddd', value, position)
  local to = from + HOLD_SIZE * nodes
  if not (ends >= 0 and ends < LARGEST and resetAt >= 0 and resetAt < LARGEST) then return 0 end
  if not (nodes >= 0 and nodes % 1 == 0 and to <= #value + 1) then return 0 end
  if ends <= now then
    -- It stays as it is, as in plain-checks.lua: the clock may step back.
    state.ended = sub(value, position)
    return ends
  end
  local holds = from < to and sub(value, from, to - 1) or ''
  -- The refunds stay a string until openLedger() is called.
  state.ledger = { ends = ends, resetAt = resetAt, holds = holds, refunds = to <= #value and sub(value, to) }
  return ends
end

-- Returns the ledger of a key, to change it. If there is none, creates one.
local function openLedger(state)
  local ledger = state.ledger or { ends = 0, resetAt = 0, holds = '', refunds = false }
  if ledger.refunds and type(ledger.refunds) == 'string' then
    ledger.refunds = readRefunds(state, ledger.refunds)
  end
  state.ledger = ledger
  return ledger
end

-- Like withHold(), for the state of a key.
local function changeHold(state, since, ends, ttlUs, units)
  local ledger = state.ledger or openLedger(state)
  local holds, isAdded = withHold(ledger.holds, 1, #ledger.holds, since, ends, ttlUs, units)
  ledger.holds = holds
  if isAdded and ends > ledger.ends then ledger.ends = ends end
end

return HOLD, HOLD_SIZE, MAX_HOLDS, loadLedger, openLedger, changeHold
