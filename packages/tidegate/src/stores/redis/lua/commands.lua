-- All commands, for any policy and value. Twin of memory/memory-commands.ts: a differential test keeps the two equal,
-- so change both sides.

-- stylua: ignore
local now, min, given, list, nextKey, nextCommand, policyOf, readPolicy, FIRST_POLICY, changeHold, heldOf, reply, NEVER,
  blockedFor, block, states, stateOf, writeState, peekState, peek, takeFrom, giveBack, readRecord, partText,
  writeRecord, changeRecord, filled, push, answerStanding, repeatAnswer, take, takeOrCharge, settle, extend, addLevels,
  pushLevels, reset, AT_THEIR_COSTS = ...

-- For `withChoice` of pushReplyPrefix().
local WITH_CHOICE = true

-- Appends the reply prefix for an answer, if it needs one; see main.lua.
local function pushReplyPrefix(state, held, withChoice)
  local chosen = withChoice and state.policy.choice == '' and state.metadata.choice or ''
  if chosen == '' and held == 0 and blockedFor(state) == 0 then
    return
  end
  push(string.format('!%.0f %.0f ', blockedFor(state), held) .. chosen)
end

-- Like checkKey(), for a key with a block, another choice or other limits.
local function checkAny(position, costs)
  for _, cost in ipairs(type(costs) == 'table' and costs or { costs == true and 1 or costs }) do
    local state = (cost > 0 and stateOf or peekState)(position)
    local s, ats, levels = state.s, state.policy.ats, state.policy.isWatched and addLevels(nil, position)
    local isTaken = peek(state, cost) == 0 and cost >= 0
    pushReplyPrefix(state, not isTaken and state.ledger and heldOf(state) or 0)
    if isTaken then
      takeFrom(state, cost)
    end
    for i, limit in ipairs(state.limits) do
      push(2 * (s[ats[i]] - now) + (isTaken and i == 1 and 1 or 0))
      for at = ats[i] + 1, limit.part ~= 0 and ats[i] + state.policy.kinds[i].width - 1 or 0 do
        push(s[at])
      end
    end
    if levels then
      pushLevels(addLevels(levels, position))
    end
  end
end

-- Gives units back, once under the id of its record. `undone` is the record of their take, which then answers a denial.
local function give(i, _, takenAt, marks, lacking, undone, deniedUs, hold, number, ttlUs, asked, hash)
  local status, ends = readRecord(undone)
  if status then
    changeRecord(undone, 'U', min(ends, now + deniedUs))
  end
  if number and repeatAnswer(number, i, i, '', asked, hash) then
    return
  end
  local state, from = stateOf(list[i]), filled + 2
  local done = giveBack(state, list[i + 1], takenAt < 0 and NEVER or takenAt, marks, lacking, undone)
  if done and hold then
    changeHold(state, hold[1], takenAt + hold[2], hold[2], -list[i + 1])
  end
  answerStanding(done and 1 or 0, i, i)
  local parts = number and partText(state.key, state.policy.rules, 0, from)
  if number then
    writeRecord(number, done and 'A' or 'D', ttlUs, asked, hash, parts)
  end
end

local function blockKey(i, _, us)
  block(stateOf(list[i]), us)
  answerStanding(1, i, i)
end

local function peekKey(i)
  answerStanding(0, i, i, AT_THEIR_COSTS)
end

local function readUsage(i)
  pushReplyPrefix(peekState(list[i]), 0, WITH_CHOICE)
  answerStanding(1, i, i)
  push(0)
  local count = filled
  heldOf(peekState(list[i]), function(at, held)
    push(at)
    push(held)
  end)
  reply[count] = (filled - count) / 2
  local _, waits = peek(peekState(list[i]), 1)
  for n = 1, #policyOf[list[i]].limits do
    push(waits and waits[n] ~= NEVER and waits[n] or 0)
  end
end

-- Runs the commands that plain-checks.lua has left, then those of the list, and writes the keys.
local function runCommands()
  local from, isWatched = FIRST_POLICY, false
  while given[from] do
    local policy = readPolicy(from)
    isWatched = isWatched or policy.isWatched
    from = #policyOf + policy.shift + 2
  end
  for position = nextKey or 1, nextKey and #policyOf or 0 do
    local costs = given[position + policyOf[position].shift]
    if costs then
      checkAny(position, costs)
    end
  end
  -- Each command has its letter and two counts, then its parts, then its arguments. main.lua documents them.
  local at = nextCommand
  while list and list[at] do
    local letter, first, last = list[at], at + 3, at + 3 * list[at + 1]
    at = last + 3 + list[at + 2]
    local run = (letter == 't' or letter == 'T') and take
      or letter == 's' and settle
      or letter == 'c' and takeOrCharge
      or letter == 'e' and extend
      or letter == 'g' and give
      or letter == 'z' and reset
      or letter == 'b' and blockKey
      or letter == 'u' and readUsage
      or peekKey
    local levels
    for i = first, isWatched and last or 0, 3 do
      levels = addLevels(levels, list[i])
    end
    run(first, last, unpack(list, last + 3, at - 1))
    for i = first, levels and last or 0, 3 do
      addLevels(levels, list[i])
    end
    if levels then
      pushLevels(levels)
    end
  end
  for position = 1, #policyOf do
    if states[position] then
      writeState(states[position])
    end
  end
  if reply.hasSkipped then
    push('!?')
  end
end

return runCommands
