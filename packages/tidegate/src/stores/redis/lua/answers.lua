-- The answers of commands that take nothing: the state of keys, a recorded answer, a permit that is held already.

-- stylua: ignore
local now, reply, filled, sub, list, NEVER, policyOf, states, stateOf, peekState, HAS_PERMIT, peek, onPermit, append,
  readRecord, readPart, unpackNumbers, values = ...

-- A part takes three slots in the list: for the part at index i, list[i] is the position of its key in KEYS, and
-- list[i + 1] its cost. The functions below receive the indexes of the first and the last part of a command.

-- For `hasCosts` of answerStanding().
local AT_THEIR_COSTS = true

local function push(number)
  filled = filled + 1
  reply[filled] = number
end

-- Appends a status and the state of all keys, as a peek at their costs does, or at a cost of 0.
local function answerStanding(status, first, last, hasCosts)
  if status then
    push(status)
  end
  for i = first, last, 3 do
    local state = states[list[i]] or peekState(list[i])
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
  if not status then
    return false
  end
  if ownAsked ~= asked then
    push(2)
    return true
  end
  local isOver, position, units, ends = status == 'U', from, nil, NEVER
  for i = first, last, 3 do
    if position >= to then
      break
    end
    local after, _, _, _, flags = readPart(number, position)
    position = after
    if permit ~= '' and flags % (2 * HAS_PERMIT) >= HAS_PERMIT and policyOf[list[i]].hasPermits then
      local own, its = onPermit(stateOf(list[i]), 'find', permit)
      if not own then
        isOver = true
      elseif its < ends then
        units, ends = own, its
      end
    end
  end
  local isAllowed = not isOver and status ~= 'D'
  if isOver or ownHash ~= hash then
    pushLongStatus(isAllowed and 4 or 3, isAllowed and at or recordEnds, isAllowed and units, ends)
    answerStanding(nil, first, last, sub(asked, 1, 1) ~= '-')
    return true
  end
  pushLongStatus(isAllowed and 7 or 6, at, units, ends)
  while from < to do
    local after, _, _, _, _, numbers = readPart(number, from)
    for offset = numbers, after - 8, 8 do
      push((unpackNumbers('<d', values[number], offset)))
    end
    from = after
  end
  return true
end

-- If a part holds the permit already, answers with the one that ends first, and returns true.
local function answerHeld(first, last, permit)
  local units, ends = nil, NEVER
  for i = first, last, 3 do
    local own, its = nil, nil
    if policyOf[list[i]].hasPermits then
      own, its = onPermit(stateOf(list[i]), 'find', permit)
    end
    if own and its < ends then
      units, ends = own, its
    end
  end
  if not units then
    return false
  end
  pushLongStatus(5, now, units, ends)
  answerStanding(nil, first, last)
  return true
end

return push, answerStanding, repeatAnswer, answerHeld, AT_THEIR_COSTS
