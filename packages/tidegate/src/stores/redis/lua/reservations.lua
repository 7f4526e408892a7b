-- Settles and extends reservations: their records and their permits. Twin of memory/memory-commands.ts.

-- stylua: ignore
local now, list, kindOf, loadInactive, parseLayout, carryReceipt, policyOf, states, stateOf, peekState, TAKEN,
  HAS_PERMIT, charge, giveBack, keepRefunds, onPermit, readRecord, changeRecord, readPart, readReceipt, answerStanding,
  HAS_HOLD, changeHold, unpackNumbers, values = ...

-- For `isExtended` of eachReserved().
local EXTEND_HOLDS = true

-- Calls work(index of the same part in the command, number, instant, ttl, rules, cost, flags, position of the answer)
-- for the parts that an open record took. Their holds end, or with `isExtended` move to the new end of the record.
-- Returns its letter and its ttl; nil if it took nothing or was undone.
local function eachReserved(number, first, last, work, isExtended)
  local status, ends, ttlUs, at, position, to = readRecord(number)
  if not status or status == 'U' then
    return nil
  end
  local i, indexes, isAny = first, nil, false
  while position < to do
    local after, key, rules, cost, flags, from = readPart(number, position)
    -- Most settlements have the parts of their take, in the same order.
    if not indexes and (i > last or KEYS[list[i]] ~= key) then
      indexes = {}
      for n = first, last, 3 do
        indexes[KEYS[list[n]]] = n
      end
    end
    if flags % 2 == TAKEN then
      local own = not indexes and i or indexes[key]
      if own and status == 'A' then
        local state = flags >= HAS_HOLD and stateOf(list[own])
        if state and at > (state.ledger and state.ledger.resetAt or 0) then
          local since = unpackNumbers('<d', values[number], after - 8)
          changeHold(state, since, ends, ttlUs, -cost)
          if isExtended then
            changeHold(state, since, now + ttlUs, ttlUs, cost)
          end
        end
        work(own, number, at, ttlUs, rules, cost, flags, from)
      end
      isAny = true
    end
    position, i = after, i + 3
  end
  return isAny and status, ttlUs
end

-- Replaces the estimate of a part by its true cost, if the command has one.
local function settlePart(i, number, at, _, rules, cost, flags, from)
  local actual = list[i + 1]
  if not actual or actual == cost then
    return
  end
  local state = stateOf(list[i])
  if actual > cost then
    return charge(state, actual - cost)
  end
  local layout = rules == state.policy.rules and state.policy or parseLayout(rules)
  if not layout then
    return
  end
  local marks, lacking = readReceipt(layout, cost, number, flags, from)
  if layout ~= state.policy then
    marks, lacking = carryReceipt(layout, state.policy, cost, marks, lacking)
  end
  giveBack(state, cost - actual, at, marks, lacking)
end

-- Like onPermit(), but also for the limits that are not in force. Returns whether any limit held the permit.
local function onAnyPermit(state, action, permit)
  local isHeld = state.policy.hasPermits and onPermit(state, action, permit) ~= nil
  for _, count in ipairs(state.metadata.inactiveUntil > now and loadInactive(state) or {}) do
    -- The caller cannot declare this Redis key, and Kvrocks refuses to write it. The permit then ends with its ttl.
    local isDone, units = pcall(function()
      if count.limit.kind ~= 'cc' then
        return nil
      end
      -- Advancing may write, and a search must change nothing.
      if action ~= 'find' then
        kindOf('cc').advance(count.limit, count.s, 1)
      end
      return kindOf('cc')[action](count.limit, count.s, 1, permit)
    end)
    if isDone and units then
      isHeld = true
    end
  end
  return isHeld
end

-- Whether a stored key is under the rules of its policy, and none of its limits would write by advancing.
local function isCurrent(state)
  if state.metadata ~= state.policy.metadata then
    return false
  end
  local limits, s, ats = state.policy.limits, state.s, state.policy.ats
  for i = 1, #limits do
    local limit, at = limits[i], ats[i]
    if limit.suffix and (limit.kind ~= 'cc' or now >= s[at + 1] or s[at + 2] > now + s[at + 3]) then
      return false
    end
  end
  return true
end

-- Releases a permit. Returns false, and changes nothing, if the key does not hold it.
local function release(position, permit)
  local state = peekState(position)
  if not state.policy.hasPermits and state.metadata.isShared then
    return false
  end
  if state.policy.hasPermits and isCurrent(state) then
    -- Without the search before it, a permit and its release take a fifth less time.
    if not onPermit(state, 'release', permit) then
      return false
    end
    for i = 1, #state.limits do
      if state.limits[i].entries then
        state.limits[i].skip = false
      end
    end
    states[position] = state
    return true
  end
  return onAnyPermit(state, 'find', permit) and onAnyPermit(stateOf(position), 'release', permit)
end

local function settle(first, last, permit)
  local done = 0
  for i = first, last, 3 do
    local status = list[i + 2] and eachReserved(list[i + 2], first, last, settlePart)
    if status then
      done = 1
    end
    if status == 'A' then
      changeRecord(list[i + 2], 'S')
    end
  end
  for i = first, last, 3 do
    if release(list[i], permit) then
      done = 1
    end
  end
  answerStanding(done, first, last)
end

-- Restarts the ttl of the records and the permits. HeldCommand in ports/store.ts says when that is done.
local function extend(first, last, permit, hasOnlyPermits)
  local held, isFound, isLost, isWhole = {}, false, false, hasOnlyPermits
  for i = first, last, 3 do
    held[i] = onAnyPermit(peekState(list[i]), 'find', permit) and onPermit(stateOf(list[i]), 'extend', permit) or nil
    if not held[i] and list[i + 1] > 0 then
      isWhole = false
    end
  end
  local function extendPart(i, _, _, ttlUs, _, _, flags)
    if policyOf[list[i]].hasBucket then
      keepRefunds(stateOf(list[i]), ttlUs)
    end
    if flags % (2 * HAS_PERMIT) >= HAS_PERMIT and policyOf[list[i]].hasPermits and not held[i] then
      isLost = true
    end
  end
  for i = first, last, 3 do
    local status, ttlUs = eachReserved(list[i + 2], first, last, extendPart, EXTEND_HOLDS)
    if status then
      isFound = true
    end
    if status == 'S' then
      isLost = true
    elseif status then
      changeRecord(list[i + 2], 'A', now + ttlUs)
    end
  end
  local done = not isLost and (isFound or isWhole and next(held))
  answerStanding(done and 1 or 0, first, last)
end

return settle, extend
