-- The last level: all commands, for any policy and value. Twin of memory/memory-commands.ts: a differential test keeps
-- the two equal, so change both sides.

local now, reply, filled, ceil, max, min, sub, call, policies, values, commands, runKeys, readLeaseRequest, noteDemand,
  grantOf, historyEnd, NEVER, KINDS, drop, NO_EXTRAS, absentOf, blockedFor, block, noteOf, releaseAbsent, stateOf,
  lookAt, answerNote, runChecks, placeTaken, historyOf, writeAll, TAKEN, HOLDS, isBucket, peek, takeFrom, charge,
  giveBack, keepRefunds, findPermit, changePermit, append, loadRecords, readRecord, partText, writeRecord, changeRecord,
  readPart, receiptOf, layoutOf, carryReceipt = ...

-- Longest life of a record: one day, in microseconds.
local RECORD_US = 86400000000
-- The same for a denial. Twin of decision.ts, which says why.
local DENIAL_US = 10000000

-- The commands. A part takes three places: for the part at index i, list[i] is the position of its key in KEYS, and
-- list[i + 1] its cost. The functions below receive the indexes of the first and the last part of a command.
local list = commands and cjson.decode(commands) or { 0 }
-- The keys of the commands, by position.
local entries = {}

local function stateAt(i) return stateOf(entries[list[i]]) end
local function policyAt(i) return entries[list[i]].policy end

local function push(number)
  filled = filled + 1
  reply[filled] = number
end

-- Appends a status and the state of all keys, as a peek at their costs does, or at a cost of 0.
local function answerStanding(status, first, last, hasCosts)
  if status then push(status) end
  for i = first, last, 3 do
    local state = lookAt(entries[list[i]])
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
local function repeatAnswer(number, known, first, last, permit, asked, hash)
  if known.asked ~= asked then return push(2) end
  local isOver, answers, position, units, ends = known.status == 'U', {}, known.from, nil, NEVER
  for i = first, last, 3 do
    if position >= known.to then break end
    local after, _, _, _, answer = readPart(number, position)
    position, answers[#answers + 1] = after, answer
    if permit ~= '' and answer[1] >= HOLDS and policyAt(i).hasPermits then
      local own, its = findPermit(stateAt(i), permit)
      if not own then isOver = true elseif its < ends then units, ends = own, its end
    end
  end
  local isAdmitted = not isOver and known.status ~= 'D'
  if isOver or known.hash ~= hash then
    pushLongStatus(isAdmitted and 4 or 3, isAdmitted and known.at or known.ends, isAdmitted and units, ends)
    return answerStanding(nil, first, last, sub(asked, 1, 1) ~= '-')
  end
  pushLongStatus(isAdmitted and 7 or 6, known.at, units, ends)
  for _, answer in ipairs(answers) do
    for n = 1, #answer do push(answer[n]) end
  end
end

-- If a part holds the permit already, answers with the one that ends first, and returns true.
local function answerHeld(first, last, permit)
  local units, ends = nil, NEVER
  for i = first, last, 3 do
    local own, its = nil, nil
    if policyAt(i).hasPermits then own, its = findPermit(stateAt(i), permit) end
    if own and its < ends then units, ends = own, its end
  end
  if not units then return false end
  pushLongStatus(5, now, units, ends)
  answerStanding(nil, first, last)
  return true
end

-- The waits of the parts of a take, and those of their limits, by index.
local partWaits, limitWaits = {}, {}

-- By index: the rest of a block that a part shares with the other units of its key.
local partBlocks = {}

-- Lets the units of a key share a denial. Twin of joinUnits() in memory-keys.ts, which says how.
local function joinUnits(first, last)
  local waits, blocks = {}, {}
  -- The unit follows the last brace.
  local function nameAt(i) return string.match(KEYS[list[i]], '^.*}') end
  for i = first, last, 3 do
    local name = nameAt(i)
    waits[name], blocks[name] = max(waits[name] or 0, partWaits[i]), max(blocks[name] or 0, blockedFor(stateAt(i)))
  end
  for i = first, last, 3 do
    local name, blockUs, isShadow = nameAt(i), policyAt(i).blockUs, list[i + 2] > 0
    local wait, blockedUs = waits[name], blocks[name]
    if wait > 0 and (isShadow or blockUs > 0) then
      if blockUs > 0 and blockedUs == 0 and wait < NEVER then
        block(stateAt(i), blockUs)
        blockedUs = blockUs
      end
      partWaits[i], partBlocks[i] = max(isShadow and wait or partWaits[i], blockedUs), blockedUs
    end
  end
end

-- Returns the longest wait of the parts that are not in shadow mode.
local function peekAll(first, last)
  local longest, isDenied, isJoined = 0, false, false
  for i = first, last, 3 do
    local state = stateAt(i)
    local wait, waits = peek(state, list[i + 1])
    if wait > 0 then isDenied, isJoined = true, isJoined or list[i + 2] > 0 or state.policy.blockUs > 0 end
    partWaits[i], limitWaits[i] = wait, waits or false
  end
  if not isDenied then return 0 end
  if isJoined then joinUnits(first, last) end
  for i = first, last, 3 do
    if list[i + 2] == 0 then longest = max(longest, partWaits[i]) end
  end
  return longest
end

-- Takes the costs of all parts, or none.
local function take(first, last, permit, isFresh, receiptUs, number, ttlUs, asked, hash)
  local known = number and readRecord(number)
  if known then return repeatAnswer(number, known, first, last, permit, asked, hash) end
  if permit and permit ~= '' and not isFresh and answerHeld(first, last, permit) then return end
  local longest, texts = peekAll(first, last), number and {}
  push(longest == 0 and 1 or 0)
  for i = first, last, 3 do
    local state, cost, wait, waits, from = stateAt(i), list[i + 1], partWaits[i], limitWaits[i], filled + 1
    if longest == 0 and wait == 0 then
      local refunds = receiptUs and receiptUs > 0 and keepRefunds(state, receiptUs)
      local units = (waits or refunds) and {}
      local isHeld = permit and permit ~= '' and cost > 0 and state.policy.hasPermits
      takeFrom(state, cost, isHeld and permit, units)
      append(state, isHeld and TAKEN + HOLDS or TAKEN, 0, waits, units, refunds)
    else
      append(state, 0, wait, waits, nil, nil, partBlocks[i])
    end
    if texts then texts[#texts + 1] = partText(state, cost, from) end
  end
  if not number then return longest end
  if longest > 0 then ttlUs = min(ttlUs, 1000 * ceil(longest / 1000), DENIAL_US) end
  writeRecord(number, longest == 0 and 'A' or 'D', ttlUs, asked, hash, table.concat(texts))
end

local function takeOrCharge(first, last)
  local start = filled
  if take(first, last) == 0 then return end
  for n = start + 1, filled do reply[n] = nil end
  filled = start
  for i = first, last, 3 do
    if list[i + 1] > 0 then charge(stateAt(i), list[i + 1]) end
  end
  answerStanding(0, first, last, true)
end

local function give(i, _, takenAt, marks, lacking, undone, deniedUs, number, ttlUs, asked, hash)
  local before = undone and readRecord(undone)
  if before then changeRecord(undone, 'U', min(before.ends, now + deniedUs)) end
  local known = number and readRecord(number)
  if known then return repeatAnswer(number, known, i, i, '', asked, hash) end
  local state, from = stateAt(i), filled + 2
  local done = giveBack(state, list[i + 1], takenAt < 0 and NEVER or takenAt, marks, lacking)
  answerStanding(done and 1 or 0, i, i)
  if number then writeRecord(number, done and 'A' or 'D', ttlUs, asked, hash, partText(state, 0, from)) end
end

-- Calls work(record, index of the same part in the command, rules, cost, answer) for the parts that a record took.
-- Returns the record; nil if there is none that took units and has not been undone.
local function eachReserved(number, first, last, work)
  local known = readRecord(number)
  if not known or known.status == 'U' then return nil end
  local position, i, indexes, isAny = known.from, first, nil, false
  while position < known.to do
    local after, key, rules, cost, answer = readPart(number, position)
    -- Most settlements have the parts of their take, in the same order.
    if not indexes and (i > last or KEYS[list[i]] ~= key) then
      indexes = {}
      for n = first, last, 3 do indexes[KEYS[list[n]]] = n end
    end
    if answer[1] % 2 == TAKEN then
      local own = not indexes and i or indexes[key]
      if own and known.status == 'A' then work(known, own, rules, cost, answer) end
      isAny = true
    end
    position, i = after, i + 3
  end
  return isAny and known or nil
end

local function settlePart(known, i, rules, cost, answer)
  local actual = list[i + 1]
  if actual == cost or actual < 0 then return end
  local state = stateAt(i)
  if actual > cost then return charge(state, actual - cost) end
  local layout = rules == state.policy.rules and state.policy or layoutOf(rules)
  if not layout then return end
  local marks, lacking = receiptOf(layout, cost, answer)
  if layout ~= state.policy then marks, lacking = carryReceipt(layout, state.limits, cost, known.at, marks, lacking) end
  giveBack(state, cost - actual, known.at, marks, lacking)
end

-- Whether a key holds a permit, if only under limits that are not in force. Changes nothing.
local function holds(i, permit)
  local state = lookAt(entries[list[i]])
  if state.policy.hasPermits and findPermit(state, permit) then return true end
  for _, count in ipairs(state.extras.absentUntil > now and absentOf(state) or NO_EXTRAS) do
    if count.limit.kind == 'cc' then
      -- Kvrocks may refuse this Redis key, see releaseAbsent().
      local isRead, units, ends = pcall(KINDS.cc.find, count.limit, count.s, 1, permit)
      if isRead and units and ends > now then return true end
    end
  end
  return false
end

local function settle(first, last, permit)
  local done = 0
  for i = first, last, 3 do
    local known = list[i + 2] > 0 and eachReserved(list[i + 2], first, last, settlePart)
    if known then done = 1 end
    if known and known.status == 'A' then changeRecord(list[i + 2], 'S') end
  end
  for i = first, last, 3 do
    if holds(i, permit) then
      if changePermit(stateAt(i), 'release', permit) then done = 1 end
      if releaseAbsent(stateAt(i), permit) then done = 1 end
    end
  end
  answerStanding(done, first, last)
end

local function extend(first, last, permit, hasOnlyPermits)
  local held, isFound, isLost, isWhole = {}, false, false, hasOnlyPermits
  for i = first, last, 3 do
    if holds(i, permit) and changePermit(stateAt(i), 'extend', permit) then held[i] = true
    elseif list[i + 1] > 0 then isWhole = false end
  end
  local function extendPart(known, i, _, _, answer)
    if policyAt(i).hasBucket then keepRefunds(stateAt(i), known.ttlUs) end
    if answer[1] >= HOLDS and policyAt(i).hasPermits and not held[i] then isLost = true end
  end
  for i = first, last, 3 do
    local known = list[i + 2] > 0 and eachReserved(list[i + 2], first, last, extendPart)
    if known then isFound = true end
    if known and known.status == 'S' then isLost = true
    elseif known then changeRecord(list[i + 2], 'A', now + known.ttlUs) end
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
  local granted = grantOf(max(room, 0), request, demand)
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
  local state = stateAt(i)
  for _, limit in ipairs(state.limits) do
    if limit.entries then drop(limit.entries) end
  end
  for n = 1, state.policy.width do state.s[n] = 0 end
  -- Also if the key is missing: a full Redis accepts the write that follows.
  call('DEL', state.key)
  state.isDeleted, state.extras = true, NO_EXTRAS
  local history = historyOf(state)
  history.resetAt, history.ends = now, max(history.ends, now + RECORD_US)
  answerStanding(1, i, i)
end

-- By their letter. main.lua documents them.
local COMMANDS = {
  t = take,
  c = takeOrCharge,
  p = function(i)
    answerNote(noteOf(lookAt(entries[list[i]]), true))
    answerStanding(0, i, i, true)
  end,
  b = function(i, _, us)
    block(stateAt(i), us)
    answerStanding(1, i, i)
  end,
  g = give,
  s = settle,
  e = extend,
  l = function(i, _, ...) lease(stateAt(i), ...) end,
  z = reset,
}

local position = 0
for _, named in ipairs(policies) do
  local policy = named.general
  for n, limit in ipairs(policy.limits) do
    policy.kinds[n] = KINDS[limit.kind]
    policy.hasBucket = policy.hasBucket or isBucket(limit)
    policy.hasPermits = policy.hasPermits or limit.kind == 'cc'
  end
  for at = named.first, named.last do
    position = position + 1
    entries[position] = ARGV[at] == '' and { policy = policy, key = KEYS[position], value = values[position] }
  end
end

-- Checks and leases that the earlier levels have left.
runKeys(function(policy, key, value, text)
  local entry = { policy = policy.general, key = key, value = value }
  if sub(text, 1, 1) == 'l' then lease(stateOf(entry), text) else runChecks(entry, text) end
  if entry.state then writeAll(entry.state) end
  return true
end)

loadRecords(list[1])
local at = 2
while list[at] do
  local first = at + 3
  local last = first + 3 * list[at + 1] - 3
  local after = last + 3 + list[at + 2]
  COMMANDS[list[at]](first, last, unpack(list, last + 3, after - 1))
  at = after
end
for i = 1, #entries do
  if entries[i] and entries[i].state then writeAll(entries[i].state) end
end
