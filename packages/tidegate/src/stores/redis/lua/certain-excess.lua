-- Decides whether a denial may start a block. Twin of memory/certain-excess.ts, which says how.

local pack, unpackNumbers, sub, max, now, HOLD, HOLD_SIZE, MAX_HOLDS, HELD_RETRY_US, openLedger, heldOf, NO_NODE = ...

-- Raises the tally of a clock-aligned window to `minTotal`, adds `amount`, and returns it.
local function addToTally(state, name, window, minTotal, amount)
  local ledger, start, id, kept, total = openLedger(state), now - now % window, sub(name .. NO_NODE, 1, 8), '', minTotal
  for position = 1, #ledger.holds, HOLD_SIZE do
    local at, want, _, ends, node = unpackNumbers(HOLD, ledger.holds, position)
    if node == id and at == start and ends == start + window then total = max(total, want) end
    if node ~= id and ends > now then kept = kept .. sub(ledger.holds, position, position + HOLD_SIZE - 1) end
  end
  if #kept < MAX_HOLDS * HOLD_SIZE then kept = kept .. pack(HOLD, start, total + amount, 0, start + window, id) end
  ledger.holds, ledger.ends = kept, max(ledger.ends, start + window)
  return total + amount
end

local function recordAtLimit(state, i, cost)
  local limit, kind, s, at = state.limits[i], state.policy.kinds[i], state.s, state.policy.ats[i]
  if limit.kind == 'cc' or limit.kind == 'tb' and not limit.isBucket then return true end
  local held = 0
  heldOf(state, function(instant, units)
    if not kind.period or instant >= s[at] then held = held + units end
  end)
  if held > 0 and kind.consumed(limit, s, at) - held + cost <= limit.capacity then
    return addToTally(state, 'held' .. (i - 1), HELD_RETRY_US, 0, 1) > limit.capacity
  end
  if limit.kind ~= 'sw' then return true end
  local spent = max(s[at + 1] - held, 0)
  if spent + cost > limit.capacity then return true end
  return addToTally(state, 'sent' .. (i - 1), limit.window, spent, cost) > limit.capacity
end

-- Returns whether a cost has certainly exceeded a limit. `waits` has the waits above 0 by limit.
local function recordDenial(state, cost, waits)
  local isCertain = false
  for i, limit in ipairs(state.limits) do
    if waits[i] and not limit.soft and recordAtLimit(state, i, cost) then isCertain = true end
  end
  return isCertain
end

return recordDenial
