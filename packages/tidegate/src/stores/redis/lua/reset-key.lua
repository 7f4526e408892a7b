-- Clears one limit of a key, or all of them. Twin of memory/reset-key.ts.

local now, max, call, list, values, kindOf, drop, loadInactive, openLedger, states, stateOf, answerStanding = ...

-- Longest life of a record: one day, in microseconds.
local RECORD_US = 86400000000

-- Returns the instant until which the limit still has a previous total; nil if it has none.
local function clearLimit(limit, s, at, previous)
  local kind = kindOf(limit.kind)
  if limit.keepsPrevious and not previous then
    kind.clear(s, at)
    local ends = kind.unusedFrom(limit, s, at)
    if ends > now then
      return ends
    end
  end
  for n = at, at + kind.width - 1 do
    s[n] = 0
  end
  return nil
end

-- Gives an empty state the previous totals of `old`, and the choice under which usage reads them.
local function keepPrevious(old, state)
  local inactive, hasTotal = loadInactive(state), false
  for _, count in ipairs((loadInactive(old))) do
    local ends = count.limit.keepsPrevious and clearLimit(count.limit, count.s, 1)
    if ends then
      inactive[#inactive + 1] = count
      state.metadata.inactiveUntil = max(state.metadata.inactiveUntil, ends)
    end
  end
  for n, limit in ipairs(old.limits) do
    if clearLimit(limit, old.s, old.policy.ats[n]) then
      hasTotal = true
    end
  end
  if hasTotal or inactive[1] then
    state.s, state.metadata.choice = old.s, old.metadata.choice
  end
end

local function reset(i, _, only, previous)
  local old = stateOf(list[i])
  if only then
    clearLimit(old.limits[only], old.s, old.policy.ats[only], previous)
    if old.limits[only].entries then
      drop(old.limits[only].entries)
    end
    return answerStanding(1, i, i)
  end
  -- The ledger stays, so that units taken before cannot be given back.
  local ledger = openLedger(old)
  ledger.resetAt, ledger.entries, ledger.ends = now, '', max(ledger.ends, now + RECORD_US)
  -- Reading the key as missing also deletes its logs and permits.
  values[list[i]], states[list[i]] = false, nil
  stateOf(list[i]).ledger = ledger
  if not previous then
    keepPrevious(old, stateOf(list[i]))
  end
  -- Also if the key is missing: a full Redis accepts the write that follows.
  call('DEL', KEYS[list[i]])
  answerStanding(1, i, i)
end

return reset
