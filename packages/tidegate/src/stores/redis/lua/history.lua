-- The history of a key: its last reset, its claims (see claims.lua) and its refunds (see refunds.lua).
-- It follows the numbers in the key's value, and most keys have none.
--
-- Format: doubles: the end of the history, the instant of the last reset, and the number of claims. For each claim, the
-- latest last: its instant, the units wanted, the units held, its end, and the node's id of eight characters. Then, if
-- there are refunds, the id of the rules that they belong to and the refunds of all limits.

local unpackNumbers, sub, LARGEST, now, readRefunds, withClaim = ...

-- The format of one claim, its bytes, and the maximum number of claims.
local CLAIM = '<ddddc8'
local CLAIM_SIZE = 40
local MAX_CLAIMS = 128

-- Reads the history that follows the numbers of a state at `position`, unless it has ended. Returns its end; 0 if it is
-- malformed.
local function loadHistory(state, position)
  local value, from = state.value, position + 24
  if from > #value + 1 or (#value - position) % 8 ~= 7 then return 0 end
  local ends, resetAt, nodes = unpackNumbers('<ddd', value, position)
  local to = from + CLAIM_SIZE * nodes
  if not (ends >= 0 and ends < LARGEST and resetAt >= 0 and resetAt < LARGEST) then return 0 end
  if not (nodes >= 0 and nodes % 1 == 0 and to <= #value + 1) then return 0 end
  if ends <= now then
    -- It stays as it is, as in plain-checks.lua: the clock may step back.
    state.ended = sub(value, position)
    return ends
  end
  local claims = from < to and sub(value, from, to - 1) or ''
  -- The refunds stay a text until historyOf() is called.
  state.history = { ends = ends, resetAt = resetAt, claims = claims, refunds = to <= #value and sub(value, to) }
  return ends
end

-- Returns the history of a key, to change it. If there is none, creates one.
local function historyOf(state)
  local history = state.history or { ends = 0, resetAt = 0, claims = '', refunds = false }
  if history.refunds and type(history.refunds) == 'string' then
    history.refunds = readRefunds(state, history.refunds)
  end
  state.history = history
  return history
end

-- Like withClaim(), for the state of a key.
local function changeClaim(state, since, ends, ttlUs, units)
  local history = state.history or historyOf(state)
  local claims, isAdded = withClaim(history.claims, 1, #history.claims, since, ends, ttlUs, units)
  history.claims = claims
  if isAdded and ends > history.ends then history.ends = ends end
end

return CLAIM, CLAIM_SIZE, MAX_CLAIMS, loadHistory, historyOf, changeClaim
