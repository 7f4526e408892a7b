-- Decides whether a denial may start a block. Twin of memory/certain-excess.ts, which says how.

local pack, unpackNumbers, sub, max, now, ENTRY, ENTRY_SIZE, NO_NAME, HELD_RETRY_US, openLedger, heldOf = ...

-- Raises the tally of a clock-aligned window to `minTotal`, adds `amount`, and returns it.
local function addToTally(state, name, window, minTotal, amount)
  local ledger, paddedName = openLedger(state), sub(name .. NO_NAME, 1, #NO_NAME)
  local start, kept, total = now - now % window, '', minTotal
  for position = 1, #ledger.entries, ENTRY_SIZE do
    local at, earlier, _, ends, entryName = unpackNumbers(ENTRY, ledger.entries, position)
    if entryName == paddedName then
      if at == start and ends == start + window then
        total = max(total, earlier)
      end
    elseif entryName == NO_NAME or ends > now then
      kept = kept .. sub(ledger.entries, position, position + ENTRY_SIZE - 1)
    end
  end
  ledger.entries = kept .. pack(ENTRY, start, total + amount, 0, start + window, paddedName)
  ledger.ends = max(ledger.ends, start + window)
  return total + amount
end

local function recordAtLimit(state, i, cost)
  local limit, kind, s, at = state.limits[i], state.policy.kinds[i], state.s, state.policy.ats[i]
  if limit.kind == 'cc' or limit.kind == 'tb' and not limit.isBucket then
    return true
  end
  local held = 0
  heldOf(state, function(instant, units)
    if not kind.period or instant >= s[at] then
      held = held + units
    end
  end)
  if held > 0 and kind.consumed(limit, s, at) - held + cost <= limit.capacity then
    return addToTally(state, 'held' .. (i - 1), HELD_RETRY_US, 0, 1) > limit.capacity
  end
  if limit.kind ~= 'sw' then
    return true
  end
  local spent = max(s[at + 1] - held, 0)
  if spent + cost > limit.capacity then
    return true
  end
  return addToTally(state, 'sent' .. (i - 1), limit.window, spent, cost) > limit.capacity
end

-- Returns whether a cost has certainly exceeded a limit. `waits` has the waits above 0 by limit.
local function recordDenial(state, cost, waits)
  local isCertain = false
  for i, limit in ipairs(state.limits) do
    if waits[i] and not limit.soft and recordAtLimit(state, i, cost) then
      isCertain = true
    end
  end
  return isCertain
end

return recordDenial
