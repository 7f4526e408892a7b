-- The last level: all commands, for any policy and value. Twin of memory/memory-commands.ts: a differential test keeps
-- the two equal, so change both sides.

local now, reply, filled, ceil, max, min, sub, call, list, listAt, keyCount, index, runKeys, readLeaseRequest,
  noteDemand, grantOf, historyEnd, NEVER, KINDS, drop, NO_EXTRAS, absentOf, blockedFor, block, noteOf, releaseAbsent,
  layoutOf, carryReceipt, placeTaken, historyOf, writeAll, policyOf, states, stateOf, lookAt, answerNote, runChecks,
  TAKEN, HOLDS, isBucket, peek, takeFrom, charge, giveBack, keepRefunds, findPermit, changePermit, append, loadRecords,
  commons, publish, readRecord, partText, writeRecord, changeRecord, readPart, repeatNumbers,
  receiptOf = ...

-- Longest life of a record: one day, in microseconds.
local RECORD_US = 86400000000
-- The same for a denial. Twin of decision.ts, which says why.
local DENIAL_US = 10000000

-- A part takes three places in the list: for the part at index i, list[i] is the position of its key in KEYS, and
-- list[i + 1] its cost. The functions below receive the indexes of the first and the last part of a command.

local function push(number)
  filled = filled + 1
  reply[filled] = number
end

-- Appends a status and the state of all keys, as a peek at their costs does, or at a cost of 0.
local function answerStanding(status, first, last, hasCosts)
  if status then push(status) end
  for i = first, last, 3 do
    local state = states[list[i]] or lookAt(list[i])
    append(state, 0, peek(state, hasCosts and list[i + 1] or 0))
  end
end

-- Appends a status that has further numbers.
local function pushLongStatus(status, instant, units, ends)
  push(status)
  push(instant)
  push(units or 0)
  push(units and ends - now or 0)
end

-- Repeats a recorded answer. It becomes a denial if its units were given back, or if its permit has ended.
-- Returns false if there is no record.
local function repeatAnswer(number, first, last, permit, asked, hash)
  local status, recordEnds, _, at, from, to, ownAsked, ownHash = readRecord(number)
  if not status then return false end
  if ownAsked ~= asked then
    push(2)
    return true
  end
  local isOver, position, units, ends = status == 'U', from, nil, NEVER
  for i = first, last, 3 do
    if position >= to then break end
    local after, _, _, _, flags = readPart(number, position)
    position = after
    if permit ~= '' and flags >= HOLDS and policyOf[list[i]].hasPermits then
      local own, its = findPermit(stateOf(list[i]), permit)
      if not own then isOver = true elseif its < ends then units, ends = own, its end
    end
  end
  local isAdmitted = not isOver and status ~= 'D'
  if isOver or ownHash ~= hash then
    pushLongStatus(isAdmitted and 4 or 3, isAdmitted and at or recordEnds, isAdmitted and units, ends)
    answerStanding(nil, first, last, sub(asked, 1, 1) ~= '-')
    return true
  end
  pushLongStatus(isAdmitted and 7 or 6, at, units, ends)
  while from < to do
    local after, _, _, _, _, numbers = readPart(number, from)
    repeatNumbers(number, numbers, after)
    from = after
  end
  return true
end

-- If a part holds the permit already, answers with the one that ends first, and returns true.
local function answerHeld(first, last, permit)
  local units, ends = nil, NEVER
  for i = first, last, 3 do
    local own, its = nil, nil
    if policyOf[list[i]].hasPermits then own, its = findPermit(stateOf(list[i]), permit) end
    if own and its < ends then units, ends = own, its end
  end
  if not units then return false end
  pushLongStatus(5, now, units, ends)
  answerStanding(nil, first, last)
  return true
end

-- Lets the units of a key share a denial. Twin of joinUnits() in memory-keys.ts, which says how.
local function joinUnits(first, last, delays)
  local waits, blocks = {}, {}
  -- The last braces have the policy and the key. A hash tag may come before them, and the unit after them.
  local function nameAt(i) return string.match(stateOf(list[i]).key, '({[^}]*})[^}]*$') end
  for i = first, last, 3 do
    local name = nameAt(i)
    delays[i] = delays[i] or { wait = 0 }
    waits[name] = max(waits[name] or 0, delays[i].wait)
    blocks[name] = max(blocks[name] or 0, blockedFor(stateOf(list[i])))
  end
  for i = first, last, 3 do
    local state, delay, isShadow = stateOf(list[i]), delays[i], list[i + 2]
    local wait, blockedUs, blockUs = waits[nameAt(i)], blocks[nameAt(i)], state.policy.blockUs
    if wait > 0 and (isShadow or blockUs > 0) then
      if blockUs > 0 and blockedUs == 0 and wait < NEVER then
        block(state, blockUs)
        blockedUs = blockUs
      end
      delay.wait, delay.blockedUs = max(isShadow and wait or delay.wait, blockedUs), blockedUs
    end
  end
end

-- Returns the longest wait of the parts that are not in shadow mode. If any part or limit has a wait, also returns
-- these parts by their index in the list: { wait, waits by limit, blockedUs that the units of its key share }.
local function peekAll(first, last)
  local longest, delays, isJoined = 0, nil, false
  for i = first, last, 3 do
    local state = stateOf(list[i])
    local wait, waits = peek(state, list[i + 1])
    local common = state.policy.common
    if common then
      -- Also for a denial: it may begin the reserve, or follow a step of the clock.
      publish(common, state.s)
      common.ahead = common.ahead + list[i + 1]
    end
    if wait > 0 or waits then
      delays = delays or {}
      delays[i] = { wait = wait, waits = waits }
      isJoined = isJoined or wait > 0 and (list[i + 2] or state.policy.blockUs > 0)
    end
  end
  for i = first, commons and last or 0, 3 do
    local common = policyOf[list[i]].common
    if common then common.ahead = 0 end
  end
  if not delays then return 0 end
  if isJoined then joinUnits(first, last, delays) end
  for i = first, last, 3 do
    if delays[i] and not list[i + 2] then longest = max(longest, delays[i].wait) end
  end
  return longest, delays
end

-- The stored forms of the parts of a take.
local texts = {}

-- Takes the costs of all parts, or none.
local function take(first, last, permit, isFresh, receiptUs, number, ttlUs, asked, hash)
  if number and repeatAnswer(number, first, last, permit, asked, hash) then return end
  permit = permit ~= '' and permit
  if permit and not isFresh and answerHeld(first, last, permit) then return end
  local index, longest, delays = 0, peekAll(first, last)
  filled = filled + 1
  reply[filled] = longest == 0 and 1 or 0
  for i = first, last, 3 do
    index = index + 1
    local state, cost, from = states[list[i]], list[i + 1], filled + 1
    local delay = delays and delays[i]
    local wait, waits = delay and delay.wait or 0, delay and delay.waits
    if longest == 0 and wait == 0 then
      local refunds = receiptUs and keepRefunds(state, receiptUs)
      local units = (waits or refunds) and {}
      local isHeld = permit and cost > 0 and state.policy.hasPermits
      takeFrom(state, cost, isHeld and permit, units)
      append(state, isHeld and TAKEN + HOLDS or TAKEN, 0, waits, units, refunds)
    else
      append(state, 0, wait, waits, nil, nil, delay and delay.blockedUs)
    end
    if number then texts[index] = partText(state, cost, from) end
  end
  if not number then return longest end
  if longest > 0 then ttlUs = min(ttlUs, 1000 * ceil(longest / 1000), DENIAL_US) end
  local parts = index == 1 and texts[1] or table.concat(texts, '', 1, index)
  writeRecord(number, longest == 0 and 'A' or 'D', ttlUs, asked, hash, parts)
end

local function takeOrCharge(first, last)
  local start = filled
  if take(first, last) == 0 then return end
  for n = start + 1, filled do reply[n] = nil end
  filled = start
  for i = first, last, 3 do
    if list[i + 1] > 0 then charge(stateOf(list[i]), list[i + 1], true) end
  end
  answerStanding(0, first, last, true)
end

local function give(i, _, takenAt, marks, lacking, undone, deniedUs, number, ttlUs, asked, hash)
  local status, ends = readRecord(undone)
  if status then changeRecord(undone, 'U', min(ends, now + deniedUs)) end
  if number and repeatAnswer(number, i, i, '', asked, hash) then return end
  local state, from = stateOf(list[i]), filled + 2
  local done = giveBack(state, list[i + 1], takenAt < 0 and NEVER or takenAt, marks, lacking)
  answerStanding(done and 1 or 0, i, i)
  if number then writeRecord(number, done and 'A' or 'D', ttlUs, asked, hash, partText(state, 0, from)) end
end

-- Calls work(index of the same part in the command, number, instant, ttl, rules, cost, flags, position of the answer)
-- for the parts that an open record took. Returns its letter and its ttl; nil if it took nothing or was undone.
local function eachReserved(number, first, last, work)
  local status, _, ttlUs, at, position, to = readRecord(number)
  if not status or status == 'U' then return nil end
  local i, indexes, isAny = first, nil, false
  while position < to do
    local after, key, rules, cost, flags, from = readPart(number, position)
    -- Most settlements have the parts of their take, in the same order.
    if not indexes and (i > last or KEYS[list[i]] ~= key) then
      indexes = {}
      for n = first, last, 3 do indexes[KEYS[list[n]]] = n end
    end
    if flags % 2 == TAKEN then
      local own = not indexes and i or indexes[key]
      if own and status == 'A' then work(own, number, at, ttlUs, rules, cost, flags, from) end
      isAny = true
    end
    position, i = after, i + 3
  end
  return isAny and status, ttlUs
end

local function settlePart(i, number, at, _, rules, cost, flags, from)
  local actual = list[i + 1]
  if not actual or actual == cost then return end
  local state = stateOf(list[i])
  if actual > cost then return charge(state, actual - cost) end
  local layout = rules == state.policy.rules and state.policy or layoutOf(rules)
  if not layout then return end
  local marks, lacking = receiptOf(layout, cost, number, flags, from)
  if layout ~= state.policy then marks, lacking = carryReceipt(layout, state.limits, cost, marks, lacking) end
  giveBack(state, cost - actual, at, marks, lacking)
end

-- Whether a key holds a permit, if only under limits that are not in force. Changes nothing.
local function holds(state, permit)
  if state.policy.hasPermits and findPermit(state, permit) then return true end
  if state.extras.absentUntil <= now then return false end
  for _, count in ipairs((absentOf(state))) do
    if count.limit.kind == 'cc' then
      -- Kvrocks may refuse this Redis key, see releaseAbsent().
      local isRead, units, ends = pcall(KINDS.cc.find, count.limit, count.s, 1, permit)
      if isRead and units and ends > now then return true end
    end
  end
  return false
end

-- Whether a stored key is under the rules of its policy, and none of its limits would write by advancing.
local function isCurrent(state)
  if state.extras ~= state.policy.extras then return false end
  local limits, s, ats = state.policy.limits, state.s, state.policy.ats
  for i = 1, #limits do
    local limit, at = limits[i], ats[i]
    if limit.suffix and (limit.kind ~= 'cc' or now >= s[at + 1] or s[at + 2] > now + s[at + 3]) then return false end
  end
  return true
end

-- Releases a permit. Returns false, and changes nothing, if the key does not hold it.
local function release(position, permit)
  local state = lookAt(position)
  if not state.policy.hasPermits and state.extras.isShared then return false end
  if state.policy.hasPermits and isCurrent(state) then
    -- Without the search before it, a permit and its release take a fifth less time.
    if not changePermit(state, 'release', permit) then return false end
    for i = 1, #state.limits do
      if state.limits[i].entries then state.limits[i].skip = false end
    end
    states[position] = state
    return true
  end
  if not holds(state, permit) then return false end
  local isReleased = changePermit(stateOf(position), 'release', permit)
  return releaseAbsent(stateOf(position), permit) or isReleased
end

local function settle(first, last, permit)
  local done = 0
  for i = first, last, 3 do
    local status = list[i + 2] and eachReserved(list[i + 2], first, last, settlePart)
    if status then done = 1 end
    if status == 'A' then changeRecord(list[i + 2], 'S') end
  end
  for i = first, last, 3 do
    if release(list[i], permit) then done = 1 end
  end
  answerStanding(done, first, last)
end

local function extend(first, last, permit, hasOnlyPermits)
  local held, isFound, isLost, isWhole = {}, false, false, hasOnlyPermits
  for i = first, last, 3 do
    if holds(lookAt(list[i]), permit) and changePermit(stateOf(list[i]), 'extend', permit) then held[i] = true
    elseif list[i + 1] > 0 then isWhole = false end
  end
  local function extendPart(i, _, _, ttlUs, _, _, flags)
    if policyOf[list[i]].hasBucket then keepRefunds(stateOf(list[i]), ttlUs) end
    if flags >= HOLDS and policyOf[list[i]].hasPermits and not held[i] then isLost = true end
  end
  for i = first, last, 3 do
    local status, ttlUs = eachReserved(list[i + 2], first, last, extendPart)
    if status then isFound = true end
    if status == 'S' then isLost = true elseif status then changeRecord(list[i + 2], 'A', now + ttlUs) end
  end
  local done = not isLost and (isFound or isWhole and next(held))
  answerStanding(done and 1 or 0, first, last)
end

-- Grants a lease. `returned` lists the unspent units of earlier ones: { units, granted at, marks }.
local function lease(state, text, owed, returned)
  local request, limits = readLeaseRequest(text), state.limits
  for _, back in ipairs(returned or {}) do
    -- Later than that, the history may have lost the refunds that the marks depend on.
    if now - back[2] <= request.keepUs or not state.policy.hasBucket then giveBack(state, unpack(back)) end
  end
  if (owed or 0) > 0 then charge(state, owed) end
  local room, kinds, ats = blockedFor(state) > 0 and 0 or NEVER, state.policy.kinds, state.policy.ats
  for i = 1, #limits do
    kinds[i].advance(limits[i], state.s, ats[i])
    room = min(room, limits[i].capacity - kinds[i].consumed(limits[i], state.s, ats[i]))
  end
  local history = historyOf(state)
  local demand, demands = noteDemand(history.demands, 1, #history.demands, request)
  local granted = grantOf(room, request, demand)
  history.demands, history.ends = demands, historyEnd(history.ends, request, granted)
  local refunds = granted > 0 and history.refunds
  if granted > 0 then takeFrom(state, granted) end
  answerNote(noteOf(state))
  push(2 * granted + (refunds and 1 or 0))
  for i = 1, #limits do
    push(state.s[ats[i]] - now)
    for at = ats[i] + 1, ats[i] + kinds[i].width - 1 do push(state.s[at]) end
  end
  for i = 1, refunds and #limits or 0 do
    local first = state.s[ats[i]]
    push(isBucket(limits[i]) and placeTaken(refunds[i], first) - first or 0)
  end
end

local function reset(i)
  local state = stateOf(list[i])
  for _, limit in ipairs(state.limits) do
    if limit.entries then drop(limit.entries) end
  end
  for n = 1, state.policy.width do state.s[n] = 0 end
  -- Also if the key is missing: a full Redis accepts the write that follows.
  call('DEL', state.key)
  state.value, state.before, state.extras = false, 0, NO_EXTRAS
  local history = historyOf(state)
  history.resetAt, history.ends = now, max(history.ends, now + RECORD_US)
  answerStanding(1, i, i)
end

-- By their letter. main.lua documents them.
local COMMANDS = {
  t = take,
  c = takeOrCharge,
  p = function(i)
    answerNote(noteOf(lookAt(list[i]), true))
    answerStanding(0, i, i, true)
  end,
  b = function(i, _, us)
    block(stateOf(list[i]), us)
    answerStanding(1, i, i)
  end,
  g = give,
  s = settle,
  e = extend,
  l = function(i, _, ...) lease(stateOf(list[i]), ...) end,
  z = reset,
}

-- Checks and leases that the earlier levels have left.
runKeys(function(_, _, _, text)
  if sub(text, 1, 1) == 'l' then lease(stateOf(index), text) else runChecks(index, text) end
  return true
end)

loadRecords(list[1])
local at = listAt
while list[at] do
  local last = at + 3 * list[at + 1]
  local after = last + 3 + list[at + 2]
  COMMANDS[list[at]](at + 3, last, unpack(list, last + 3, after - 1))
  at = after
end
for position = 1, keyCount do
  local state = states[position]
  -- A key does not store its copy of the common numbers, so a denial writes nothing.
  local s = state and state.policy.common and state.s
  if s then s[1], s[2], s[3], s[4], s[5] = 0, 0, 0, 0, 0 end
  if state then writeAll(state) end
end
