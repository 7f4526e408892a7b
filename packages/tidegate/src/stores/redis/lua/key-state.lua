-- Operations on all limits of one key, and their answers. Twin of algorithms/state/key-state.ts and memory-keys.ts.

-- stylua: ignore
local max, min, now, reply, filled, NEVER, blockedFor, choose, positionOf, positionTaken, instantOf, addRefund,
  openLedger, readRefunds, heldOf, waitForSlot = ...

-- Flags of the answer for a part. stores/part-answer.ts documents its numbers.
local TAKEN, DETAILS, HAS_PERMIT, HAS_HOLD, BEHIND = 1, 2, 4, 8, 16
-- For `storesChoice` of charge().
local STORE_CHOICE = true

-- Advances a key to now. Returns the longest wait of its block and its hard limits, and the waits above 0 by limit; nil
-- if there are none.
local function peek(state, cost, isWaiter)
  local longest, waits, policy = state.metadata.isShared and 0 or blockedFor(state), nil, state.policy
  local limits, s, kinds, ats = state.limits, state.s, policy.kinds, policy.ats
  for i = 1, #limits do
    local limit, kind, at = limits[i], kinds[i], ats[i]
    kind.advance(limit, s, at)
    local wait = cost > 0 and kind.wait(limit, s, at, cost) or 0
    if isWaiter and limit.kind == 'tb' and not limit.isBucket then
      wait = max(wait, waitForSlot(limit, s, at, cost))
    end
    if wait > 0 then
      waits = waits or {}
      waits[i] = wait
      if not limit.soft and wait > longest then
        longest = wait
      end
    end
  end
  return longest, waits
end

-- Returns the units to take from a limit: a soft bucket gives no more than it has left.
local function ownUnits(limit, kind, s, at, units)
  if not (limit.soft and limit.isBucket) then
    return units
  end
  return min(units, max(limit.capacity - kind.consumed(limit, s, at), 0))
end

-- Takes a cost from all limits. `taken` is optional, and receives the units by limit.
local function takeFrom(state, cost, permit, taken)
  local policy = state.policy
  local limits, s, kinds, ats = state.limits, state.s, policy.kinds, policy.ats
  for i = 1, #limits do
    local limit = limits[i]
    local units = limit.soft and ownUnits(limit, kinds[i], s, ats[i], cost) or cost
    local take = limit.soft and kinds[i].charge or kinds[i].take
    if units > 0 then
      take(limit, s, ats[i], units, permit)
    end
    if taken then
      taken[i] = units
    end
  end
  -- Without a permit, concurrency limits give nothing.
  if state.metadata ~= policy.metadata and cost > 0 and (permit or policy.hasCounts) then
    choose(state)
  end
end

local function charge(state, units, storesChoice)
  if storesChoice and state.policy.hasCounts then
    choose(state)
  end
  local s, kinds, ats = state.s, state.policy.kinds, state.policy.ats
  for i, limit in ipairs(state.limits) do
    kinds[i].advance(limit, s, ats[i])
    kinds[i].charge(limit, s, ats[i], ownUnits(limit, kinds[i], s, ats[i], units))
  end
end

-- Gives units back: those of a receipt, or without one those taken at `takenAt`, with NEVER for the units taken last.
-- A receipt has, by limit, the marks and optionally the units that it gave less than the cost. Returns false if the key
-- was reset after the units were taken.
local function giveBack(state, units, takenAt, marks, lacking, isUndone)
  local ledger = state.ledger and openLedger(state)
  if ledger and takenAt <= ledger.resetAt then
    return false
  end
  local limits, s, kinds, ats = state.limits, state.s, state.policy.kinds, state.policy.ats
  for i = 1, #limits do
    local limit, kind, at = limits[i], kinds[i], ats[i]
    local own, mark = lacking and units - lacking[i] or units, marks and marks[i]
    kind.advance(limit, s, at)
    if own > 0 and ledger and limit.isBucket then
      local refunds, full = ledger.refunds and ledger.refunds[i], s[at] > now and s[at] or now
      local last = refunds and positionOf(refunds, full) or full
      local size = kind.give(limit, s, at, own, mark and (refunds and instantOf(refunds, mark) or mark) or takenAt)
      -- See isLast in key-state.ts.
      local isLast = mark == last and limit.whole > 0 and not (refunds and refunds.list[1])
      if size > 0 and not isLast then
        ledger.refunds = ledger.refunds or readRefunds(state, '')
        addRefund(ledger.refunds[i], mark ~= NEVER and mark or last - size, size)
      end
    elseif own > 0 then
      kind.give(limit, s, at, own, mark or takenAt, isUndone)
    end
  end
  return true
end

-- Keeps the refunds of a key while a receipt may be used. Returns the refunds so far, if there are any.
local function keepRefunds(state, us)
  if not state.policy.hasBucket then
    return nil
  end
  local ledger = openLedger(state)
  if now + us > ledger.ends then
    ledger.ends = now + us
  end
  return ledger.refunds
end

-- Advances a key, and calls `find`, `release` or `extend` on its limits with permits. Returns the units of the permit
-- and its earliest end, or nil if no limit holds it.
local function onPermit(state, action, permit)
  local units, ends, limits, kinds, ats = nil, NEVER, state.limits, state.policy.kinds, state.policy.ats
  for i = 1, #limits do
    kinds[i].advance(limits[i], state.s, ats[i])
    if kinds[i][action] then
      local own, its = kinds[i][action](limits[i], state.s, ats[i], permit)
      if own and its < ends then
        units, ends = own, its
      end
    end
  end
  return units, ends
end

local function waitNumber(wait)
  return wait == NEVER and -1 or wait
end

-- Appends the answer for a part to the reply. It has details if there are waits or units.
-- Returns true if it has a wait while units of its key are held.
local function append(state, flags, wait, waits, units, refunds, blockedUs)
  local policy, s, n = state.policy, state.s, filled + 1
  local hasDetails, width = wait > 0 or waits or units, policy.width
  reply[n] = hasDetails and flags + DETAILS or flags
  for i = 1, width do
    reply[n + i] = s[i]
  end
  filled = n + width
  if not hasDetails then
    return
  end
  local held = wait > 0 and state.ledger and heldOf(state) or 0
  reply[filled + 1], reply[filled + 2] = waitNumber(wait), blockedUs or blockedFor(state)
  filled = filled + 2
  for i, limit in ipairs(policy.limits) do
    local mark = units and s[policy.marks[i]] or 0
    if refunds and limit.isBucket then
      mark = positionTaken(refunds[i], mark)
    end
    reply[filled + 1] = waitNumber(waits and waits[i] or 0)
    reply[filled + 2] = units and units[i] or 0
    reply[filled + 3] = mark
    filled = filled + 3
  end
  if held > 0 then
    reply[n], reply[filled + 1], filled = reply[n] + HAS_HOLD, held, filled + 1
  end
  return held > 0
end

return TAKEN,
  DETAILS,
  HAS_PERMIT,
  HAS_HOLD,
  peek,
  takeFrom,
  charge,
  giveBack,
  keepRefunds,
  onPermit,
  append,
  STORE_CHOICE,
  BEHIND
