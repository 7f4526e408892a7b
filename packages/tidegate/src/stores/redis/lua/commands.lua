-- The last level: all commands, for any policy and value. Twin of algorithms/key-state.ts and memory-commands.ts:
-- a differential test keeps them equal, so change both sides.

local ceil, max, min, pack, unpackNumbers, match, sub, call, EXPIRY_SLACK_MS, LARGEST, now, reply, filled, policies,
  takes, runKeys, readLeaseRequest, noteDemand, grantOf, historyEnd, NEVER, KINDS, MAX_NUMBERS, drop,
  NO_EXTRAS, blockedFor, block, choose, noteOf, releaseAbsent, stateOf, lookAt, answerNote, runChecks,
  placeOf, placeTaken, instantOf, addRefund, historyOf, refundsOf, writeAll = ...

-- Longest life of a record: one day, in microseconds.
local RECORD_US = 86400000000
-- The same for a denial. Twin of decision.ts, which says why.
local DENIAL_US = 10000000

local function isBucket(limit) return limit.kind == 'tb' and not limit.queues end

-- Whether the key has a token bucket: only there do refunds move the marks of receipts.
local function hasBucket(state)
  for i = 1, #state.limits do
    if isBucket(state.limits[i]) then return true end
  end
  return false
end

-- Calls work(limit, kind, index of its first number in s, index of the limit) for each limit of a key.
local function eachLimit(state, work)
  local kinds, ats = state.policy.kinds, state.policy.ats
  for i = 1, #state.limits do work(state.limits[i], kinds[i], ats[i], i) end
end

-- Advances a key to now. Returns the longest wait of its hard limits and its block, and the wait of each limit.
local function peek(state, cost)
  local longest, waits, limits, s = blockedFor(state), {}, state.limits, state.s
  local kinds, ats = state.policy.kinds, state.policy.ats
  for i = 1, #limits do
    kinds[i].advance(limits[i], s, ats[i])
    waits[i] = kinds[i].wait(limits[i], s, ats[i], cost)
    if not limits[i].soft then longest = max(longest, waits[i]) end
  end
  return longest, waits
end

-- Returns the units to take from a limit: a soft limit gives no more than it has left.
local function ownUnits(limit, kind, s, at, units)
  if not limit.soft then return units end
  return min(units, max(limit.capacity - kind.consumed(limit, s, at), 0))
end

-- Takes a cost from all limits, and returns the units taken from each.
local function take(state, cost, permit)
  local taken, limits, s = {}, state.limits, state.s
  local kinds, ats = state.policy.kinds, state.policy.ats
  for i = 1, #limits do
    taken[i] = ownUnits(limits[i], kinds[i], s, ats[i], cost)
    if taken[i] > 0 then kinds[i].take(limits[i], s, ats[i], taken[i], permit) end
  end
  if cost > 0 then choose(state) end
  return taken
end

local function charge(state, units)
  eachLimit(state, function(limit, kind, at)
    kind.advance(limit, state.s, at)
    kind.charge(limit, state.s, at, ownUnits(limit, kind, state.s, at, units))
  end)
end

-- Gives units back: those of a receipt, or without one those taken at `takenAt`, with NEVER for the units taken last.
-- Returns false if the key was reset after they were taken.
local function giveBack(state, units, takenAt, receipt)
  local history = historyOf(state, true)
  if history and takenAt <= history.resetAt then return false end
  local refunds = history and refundsOf(state)
  eachLimit(state, function(limit, kind, at, i)
    local own, mark = units, nil
    if receipt then own, mark = receipt.units[i] - receipt.cost + units, receipt.marks[i] end
    kind.advance(limit, state.s, at)
    if own <= 0 then return end
    if not (refunds and isBucket(limit)) then
      kind.give(limit, state.s, at, own, mark or takenAt)
      return
    end
    local last = placeOf(refunds[i], max(state.s[at], now))
    local size = kind.give(limit, state.s, at, own, mark and instantOf(refunds[i], mark) or takenAt)
    addRefund(refunds[i], mark or last - size, size)
  end)
  return true
end

-- Appends a key's state to an answer. If units were taken, adds them and their marks.
local function append(answer, state, taken, waits, units, refunds)
  local limits, s, n = state.limits, state.s, #answer + 2
  answer[n - 1], answer[n] = taken, blockedFor(state)
  for i = 1, #limits do
    local kind, at = state.policy.kinds[i], state.policy.ats[i]
    for number = at, at + kind.width - 1 do
      n = n + 1
      answer[n] = s[number]
    end
    local mark = units and s[at + (kind.mark or 0)] or 0
    if refunds and isBucket(limits[i]) then mark = placeTaken(refunds[i], mark) end
    answer[n + 1], answer[n + 2], answer[n + 3] = waits[i] == NEVER and -1 or waits[i], units and units[i] or 0, mark
    n = n + 3
  end
end

-- Answers with the state of all keys, and changes nothing. A part is { entry, cost, whether it is in shadow mode }.
local function peekAll(parts)
  local answer = { 0, now }
  for i = 1, #parts do
    local state = lookAt(parts[i][1])
    local _, waits = peek(state, parts[i][2])
    append(answer, state, 0, waits)
    answer.state = state
  end
  return answer
end

-- Answers with the state of a key, as a peek at a cost of 0 does.
local function standing(entry, done)
  local answer = peekAll({ { entry, 0 } })
  answer[1] = done and 1 or 0
  return answer
end

-- Finds a held permit. Returns its units and its earliest end over all limits, or nil if no limit holds it.
local function findPermit(state, permit)
  local units, ends = nil, NEVER
  eachLimit(state, function(limit, kind, at)
    if not kind.find then return end
    kind.advance(limit, state.s, at)
    local own, its = kind.find(limit, state.s, at, permit)
    if own and its < ends then units, ends = own, its end
  end)
  return units, ends
end

-- Calls `release` or `extend` on all limits with permits. Returns whether any of them held the permit.
local function changePermit(state, name, permit)
  local found = false
  eachLimit(state, function(limit, kind, at)
    if not kind[name] then return end
    kind.advance(limit, state.s, at)
    if kind[name](limit, state.s, at, permit) then found = true end
  end)
  if name == 'release' and releaseAbsent(state, permit) then found = true end
  return found
end

-- Takes the costs of all parts, or none. Also returns the longest wait if it denies.
local function takeAll(parts, permit, receiptUs)
  local waits, each, admitted, longest = {}, {}, true, nil
  for i = 1, #parts do
    local state, cost, isShadow = stateOf(parts[i][1]), parts[i][2], parts[i][3]
    local units, ends = nil, nil
    if permit ~= '' then units, ends = findPermit(state, permit) end
    if units then
      local answer = standing(parts[1][1], true)
      answer[1], answer[#answer + 1], answer[#answer + 2] = 5, units, ends - now
      return answer
    end
    waits[i], each[i] = peek(state, cost)
    if waits[i] > 0 then
      -- A running block stays as it is. A cost above the limit starts none, because no wait would admit it.
      if state.policy.blockUs > 0 and waits[i] < NEVER and blockedFor(state) == 0 then
        block(state, state.policy.blockUs)
        waits[i] = max(waits[i], state.policy.blockUs)
      end
      if not isShadow then admitted, longest = false, max(longest or 0, waits[i]) end
    end
  end
  local answer = { admitted and 1 or 0, now }
  for i = 1, #parts do
    local state, taken, units, refunds = stateOf(parts[i][1]), 0, nil, nil
    if admitted and waits[i] == 0 then
      taken, units = 1, take(state, parts[i][2], permit)
      if receiptUs > 0 and hasBucket(state) then
        local history = historyOf(state)
        history.ends = max(history.ends, now + receiptUs)
        refunds = refundsOf(state)
      end
    end
    append(answer, state, taken, each[i], units, refunds)
  end
  return answer, longest
end

-- Records: answers stored under request ids. Format in Redis: "R", or "S" once settled, or "U" once undone; the
-- request, a space, the hash of the limits, a space, the rules of the first part's policy, "|", then as doubles the end
-- of the record and the answer.

-- Reads a record; nil if it has expired or is malformed.
local function readRecord(key)
  local value = call('MGET', key)[1]
  if not value then return nil end
  local mark, asked, hash, rules, position = match(value, '^([RSU])([^ |]*) ([^ |]*) ([^ |]*)|()')
  if not mark then return nil end
  local count = (#value - position + 1) / 8
  if count % 1 ~= 0 or count < 4 or count > 2 * MAX_NUMBERS then return nil end
  local ends, answer = unpackNumbers('<d', value, position), {}
  for i = 1, count - 1 do answer[i] = unpackNumbers('<d', value, position + 8 * i) end
  local isAnswer = (answer[1] == 0 or answer[1] == 1) and answer[2] >= 0 and answer[2] < LARGEST
  if not (ends > now and isAnswer) then return nil end
  return {
    mark = mark, asked = asked, hash = hash, rules = rules, ends = ends, answer = answer, value = value, at = position,
  }
end

local function ttlOf(us) return string.format('%.0f', ceil(us / 1000) + EXPIRY_SLACK_MS) end

-- Returns how many numbers an answer to these parts has.
local function lengthOf(parts)
  local length = 2
  for i = 1, #parts do
    local policy = parts[i][1].policy
    length = length + 2 + policy.width + 3 * #policy.limits
  end
  return length
end

-- Returns the recorded answer. If there is none, does the work and records its answer. `work` also returns the wait if
-- it denies. `record` is { position of its key in KEYS, ttl in us, request, hash of the limits }, or nil.
local function recorded(record, parts, work)
  if not record then return work() end
  local key, ttlUs, asked, hash = KEYS[record[1]], record[2], record[3], record[4]
  local known = readRecord(key)
  if not known then
    local answer, wait = work()
    if wait then ttlUs = min(ttlUs, 1000 * ceil(wait / 1000), DENIAL_US) end
    local value = 'R' .. asked .. ' ' .. hash .. ' ' .. parts[1][1].policy.rules .. '|' .. pack('<d', now + ttlUs)
    -- The answer to 256 parts may have more numbers than Lua can unpack at once.
    for first = 1, #answer, MAX_NUMBERS do
      local last = min(first + MAX_NUMBERS - 1, #answer)
      value = value .. pack('<' .. string.rep('d', last - first + 1), unpack(answer, first, last))
    end
    call('SET', key, value, 'PX', ttlOf(ttlUs))
    return answer
  end
  if known.asked ~= asked then return { 2, now } end
  local undone = known.mark == 'U'
  if known.hash == hash and #known.answer == lengthOf(parts) and not undone then return known.answer end
  local answer = peekAll(parts)
  if undone or known.answer[1] == 0 then answer[1], answer[2] = 3, known.ends
  else answer[1], answer[2] = 4, known.answer[2] end
  return answer
end

-- Makes a record answer a denial for `us`, because its units are given back.
local function undo(key, us)
  local known = readRecord(key)
  if not known then return end
  local value, ends = known.value, min(known.ends, now + us)
  value = 'U' .. sub(value, 2, known.at - 1) .. pack('<d', ends) .. sub(value, known.at + 8)
  call('SET', key, value, 'PX', ttlOf(ends - now))
end

-- Builds the receipt from a recorded answer to one part. The rules must be the same.
local function receiptOf(state, cost, answer)
  local units, marks, position = {}, {}, 4
  eachLimit(state, function(_, kind, _, i)
    position = position + kind.width + 3
    units[i], marks[i] = answer[position - 1], answer[position]
  end)
  return { cost = cost, units = units, marks = marks }
end

local function settle(entry, actual, key)
  local known = readRecord(key)
  -- Only an admitted take of one part can be settled. Its request is a plain number, and answer[3] is 1.
  local estimate = known and match(known.asked, '^%d+$')
  if not estimate or known.answer[3] ~= 1 then return false end
  local cost = tonumber(estimate)
  if known.mark == 'R' and actual ~= cost then
    local state = stateOf(entry)
    -- Under other rules the marks have another meaning. Then the instant alone identifies the units.
    local isSame = known.rules == state.policy.rules and #known.answer == lengthOf({ { entry } })
    local receipt = isSame and receiptOf(state, cost, known.answer) or nil
    if actual > cost then charge(state, actual - cost) end
    if actual < cost then giveBack(state, cost - actual, known.answer[2], receipt) end
  end
  if known.mark == 'R' then call('SET', key, 'S' .. sub(known.value, 2), 'KEEPTTL') end
  return true
end

-- Grants a lease. `returned` lists the unspent units of earlier ones: { units, granted at, mark of each limit }.
local function lease(state, text, owed, returned)
  local request, limits = readLeaseRequest(text), state.limits
  for i = 1, #(returned or {}) do
    local units, takenAt = returned[i][1], returned[i][2]
    local receipt = { cost = units, units = {}, marks = {} }
    for n = 1, #limits do receipt.units[n], receipt.marks[n] = units, returned[i][n + 2] end
    -- Later than that, the history may have lost the refunds that the marks depend on.
    if now - takenAt <= request.keepUs or not hasBucket(state) then giveBack(state, units, takenAt, receipt) end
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
  if granted > 0 then take(state, granted) end
  local answer = { 2 * granted + (refunds and 1 or 0) }
  answer.note = noteOf(state)
  for i = 1, #limits do
    answer[#answer + 1] = state.s[ats[i]] - now
    for at = ats[i] + 1, ats[i] + kinds[i].width - 1 do answer[#answer + 1] = state.s[at] end
  end
  for i = 1, refunds and #limits or 0 do
    local first = state.s[ats[i]]
    answer[#answer + 1] = isBucket(limits[i]) and placeTaken(refunds[i], first) - first or 0
  end
  return answer
end

local function reset(state)
  eachLimit(state, function(limit, kind, at)
    if limit.entries then drop(limit.entries) end
    for n = at, at + kind.width - 1 do state.s[n] = 0 end
  end)
  -- Also if the key is missing: a full Redis accepts the write that follows.
  call('DEL', state.key)
  state.isDeleted, state.extras = true, NO_EXTRAS
  local history = historyOf(state)
  history.resetAt, history.ends = now, max(history.ends, now + RECORD_US)
  return true
end

-- The commands for one key, by their letter. main.lua documents them.
local COMMANDS = {
  t = function(entry, cost, isShadow, permit, receiptUs, record)
    local parts = { { entry, cost, isShadow == 1 } }
    return recorded(record, parts, function() return takeAll(parts, permit, receiptUs) end)
  end,
  c = function(entry, cost, isShadow)
    local parts = { { entry, cost, isShadow == 1 } }
    local answer, wait = takeAll(parts, '', 0)
    if not wait then return answer end
    charge(stateOf(entry), cost)
    return peekAll(parts)
  end,
  p = function(entry, cost)
    local answer = peekAll({ { entry, cost } })
    answer.note = noteOf(answer.state, true)
    return answer
  end,
  b = function(entry, us)
    block(stateOf(entry), us)
    return standing(entry, true)
  end,
  g = function(entry, units, takenAt, record, receipt, undone, deniedUs)
    if undone then undo(KEYS[undone], deniedUs) end
    return recorded(record, { { entry, units } }, function()
      if receipt then receipt = { cost = receipt[1], units = receipt[2], marks = receipt[3] } end
      return standing(entry, giveBack(stateOf(entry), units, takenAt < 0 and NEVER or takenAt, receipt))
    end)
  end,
  s = function(entry, cost, record) return standing(entry, settle(entry, cost, KEYS[record])) end,
  l = function(entry, text, owed, returned) return lease(stateOf(entry), text, owed, returned) end,
  r = function(entry, permit) return standing(entry, changePermit(stateOf(entry), 'release', permit)) end,
  e = function(entry, permit) return standing(entry, changePermit(stateOf(entry), 'extend', permit)) end,
  z = function(entry) return standing(entry, reset(stateOf(entry))) end,
}

local function answerWith(answer)
  answerNote(answer.note)
  for i = 1, #answer do reply[filled + i] = answer[i] end
  filled = filled + #answer
end

for i = 1, #policies do
  local policy = policies[i].general
  for n = 1, #policy.limits do policy.kinds[n] = KINDS[policy.limits[n].kind] end
end

local entries = {}
runKeys(function(policy, key, value, text)
  local entry = { policy = policy.general, key = key, value = value }
  local letter = sub(text, 1, 1)
  if letter == 'l' then answerWith(lease(stateOf(entry), text))
  elseif letter == '[' then
    for _, command in ipairs(cjson.decode(text)) do answerWith(COMMANDS[command[1]](entry, unpack(command, 2))) end
  elseif letter ~= '' then runChecks(entry, text) end
  if takes then entries[#entries + 1] = entry elseif entry.state then writeAll(entry.state) end
  return true
end)

-- Takes of several keys, all or nothing.
for _, take in ipairs(takes and cjson.decode(takes) or {}) do
  local parts, permit, receiptUs, record = unpack(take)
  for i = 1, #parts do parts[i] = { entries[parts[i][1]], parts[i][2], parts[i][3] == 1 } end
  answerWith(recorded(record, parts, function() return takeAll(parts, permit, receiptUs) end))
end
for i = 1, #entries do
  if entries[i].state then writeAll(entries[i].state) end
end
