-- Takes the costs of several parts, all or nothing. Twin of memory/memory-take.ts.

local now, reply, filled, ceil, max, min, list, values, NEVER, blockedFor, block, states, stateOf, TAKEN, HAS_PERMIT,
  peek, takeFrom, charge, keepRefunds, append, partText, writeRecord, push, answerStanding, repeatAnswer, answerHeld,
  yieldFor, recordWaiter, HAS_HOLD, changeHold, latestStart, AT_THEIR_COSTS, STORE_CHOICE, BEHIND, isBehind,
  HELD_RETRY_US, recordDenial = ...

-- Longest life of the record of a denial, in microseconds. Twin of decision.ts, which says why.
local DENIAL_US = 10000000

-- Lets the units of a key share a denial. Twin of joinUnits() in memory-take.ts, which says how.
local function joinUnits(first, last, delays)
  local waits, blocks, isCertain = {}, {}, {}
  -- The last braces have the policy and the key. A hash tag may come before them, and the unit after them.
  local function nameAt(i) return string.match(stateOf(list[i]).key, '({[^}]*})[^}]*$') end
  for i = first, last, 3 do
    local name = nameAt(i)
    delays[i] = delays[i] or { wait = 0 }
    waits[name] = max(waits[name] or 0, delays[i].wait)
    blocks[name] = max(blocks[name] or 0, blockedFor(stateOf(list[i])))
  end
  for i = first, last, 3 do
    local state, name = stateOf(list[i]), nameAt(i)
    local mayBlock = state.policy.blockUs > 0 and blocks[name] == 0 and waits[name] < NEVER and delays[i].waits
    if mayBlock and recordDenial(state, list[i + 1], delays[i].waits) then isCertain[name] = true end
  end
  for i = first, last, 3 do
    local state, delay, isShadow = stateOf(list[i]), delays[i], list[i + 2]
    local wait, blockedUs, blockUs = waits[nameAt(i)], blocks[nameAt(i)], state.policy.blockUs
    if wait > 0 and (isShadow or blockUs > 0) then
      if blockUs > 0 and isCertain[nameAt(i)] then
        block(state, blockUs)
        blockedUs = blockUs
      end
      delay.wait, delay.blockedUs = max(isShadow and wait or delay.wait, blockedUs), blockedUs
    end
  end
end

-- Returns the longest wait of the parts that are not in shadow mode. If any part or limit has a wait, also returns
-- these parts by their index in the list: { wait, waits by limit, blockedUs that the units of its key share }.
local function peekAll(first, last, waiter)
  local longest, delays, isJoined = 0, nil, false
  for i = first, last, 3 do
    local state = stateOf(list[i])
    local wait, waits = peek(state, list[i + 1], waiter and not list[i + 2])
    if waiter and wait == 0 then wait = yieldFor(waiter, (i - first) / 3 + 1) end
    if wait > 0 or waits then
      delays = delays or {}
      delays[i] = { wait = wait, waits = waits }
      isJoined = isJoined or wait > 0 and (list[i + 2] or state.policy.blockUs > 0)
    end
  end
  if not delays then return 0 end
  if isJoined then joinUnits(first, last, delays) end
  for i = first, last, 3 do
    if delays[i] and not list[i + 2] then longest = max(longest, delays[i].wait) end
  end
  return longest, delays
end

-- Takes the costs of all parts, or none. The arguments from `number` to `hash` are those of its record. Without a
-- record, returns the results of peekAll().
local function take(first, last, permit, isFresh, receiptUs, number, ttlUs, asked, hash, isReserved, waiter)
  if number and values[number] and repeatAnswer(number, first, last, permit, asked, hash) then return end
  permit = permit ~= '' and permit
  if permit and not isFresh and answerHeld(first, last, permit) then return end
  local longest, delays = peekAll(first, last, waiter)
  if waiter then recordWaiter(waiter, longest == 0) end
  local parts, denialUs = number and { nil }, DENIAL_US
  push(longest == 0 and 1 or 0)
  for i = first, last, 3 do
    local state, cost, from = states[list[i]], list[i + 1], filled + 1
    local delay = delays and delays[i]
    local wait, waits = delay and delay.wait or 0, delay and delay.waits
    if longest == 0 and wait == 0 then
      local refunds = receiptUs and keepRefunds(state, receiptUs)
      local units = (waits or refunds) and {}
      local isHeld = permit and cost > 0 and state.policy.hasPermits
      takeFrom(state, cost, isHeld and permit, units)
      append(state, isHeld and TAKEN + HAS_PERMIT or TAKEN, 0, waits, units, refunds)
      if isReserved and cost > 0 and state.policy.hasCounts then
        reply[from], filled = reply[from] + HAS_HOLD, filled + 1
        reply[filled] = latestStart(state)
        changeHold(state, reply[filled], now + ttlUs, ttlUs, cost)
      end
    else
      local flags = waiter and wait > 0 and isBehind(waiter, (i - first) / 3 + 1) and BEHIND or 0
      if append(state, flags, wait, waits, nil, nil, delay and delay.blockedUs) then denialUs = HELD_RETRY_US end
    end
    if number then parts[#parts + 1] = partText(state.key, state.policy.rules, cost, from) end
  end
  if not number then return longest, delays end
  if longest > 0 then ttlUs = min(ttlUs, 1000 * ceil(longest / 1000), denialUs) end
  writeRecord(number, longest == 0 and 'A' or 'D', ttlUs, asked, hash, table.concat(parts))
end

-- Like take(). If that denies, drops its answer, and charges the costs as a debt. In an allowed take, only a part
-- in shadow mode can have a wait.
local function takeOrCharge(first, last)
  local start = filled
  local longest, delays = take(first, last)
  for i = first, delays and last or 0, 3 do
    local isLeft = longest > 0 or delays[i] and delays[i].wait > 0
    if isLeft and list[i + 1] > 0 then charge(stateOf(list[i]), list[i + 1], STORE_CHOICE) end
  end
  if longest == 0 then return end
  for n = start + 1, filled do reply[n] = nil end
  filled = start
  answerStanding(0, first, last, AT_THEIR_COSTS)
end

return take, takeOrCharge
