-- The last level: all commands, for any policy and value. Twin of memory/memory-commands.ts: a differential test keeps
-- the two equal, so change both sides.

local now, filled, max, min, sub, call, list, listAt, keyCount, index, runKeys, readLeaseRequest, noteDemand, grantOf,
  historyEnd, NEVER, drop, NO_EXTRAS, blockedFor, block, noteOf, placeTaken, historyOf, writeAll, states, stateOf,
  lookAt, answerNote, runChecks, isBucket, takeFrom, charge, giveBack, loadRecords, readRecord, partText, writeRecord,
  changeRecord, push, answerStanding, repeatAnswer, take, takeOrCharge, settle, extend = ...

-- Longest life of a record: one day, in microseconds.
local RECORD_US = 86400000000

-- Gives units back, once under the id of its record. `undone` is the record of their take, which then answers a denial.
local function give(i, _, takenAt, marks, lacking, undone, deniedUs, number, ttlUs, asked, hash)
  local status, ends = readRecord(undone)
  if status then changeRecord(undone, 'U', min(ends, now + deniedUs)) end
  if number and repeatAnswer(number, i, i, '', asked, hash) then return end
  local state, from = stateOf(list[i]), filled + 2
  local done = giveBack(state, list[i + 1], takenAt < 0 and NEVER or takenAt, marks, lacking)
  answerStanding(done and 1 or 0, i, i)
  if number then writeRecord(number, done and 'A' or 'D', ttlUs, asked, hash, partText(state, 0, from)) end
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

-- Clears a key. Its history stays, so that units taken before cannot be given back.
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

-- The commands of the list. Each has its letter and two counts, then its parts, then its arguments.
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
