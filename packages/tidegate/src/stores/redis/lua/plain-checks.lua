-- The first stage: checks, takes and reservations of plain limits, as long as the values of their keys are missing or
-- of the same limits. Most calls have nothing else. Twin of algorithms/decide.ts.

-- stylua: ignore
local pack, unpackNumbers, find, LARGEST, now, given, list, values, reply, filled, write, ENTRY_SIZE, FIRST_POLICY,
  locateEntries, withHold, partText, writeRecord, TAKEN, HAS_HOLD, tokenBucket, slidingWindow, fixedWindow,
  calendarWindow = ...

-- Brings the limits of the policy at given[from] to now, and appends their numbers to the reply. The linker turns the
-- fields of `mode` into variables, so the table costs nothing:
--   isCheck   whether the numbers have the short form of a check, see main.lua
--   isTaking  whether to take the cost from each limit that allows it
--   isHeld    whether the units belong to a reservation
-- Returns the new value; whether all limits allow; and the instants from which the key is as if unused, before and
-- after. The new value is nil if the old one has a block, another choice or other limits, or if it is malformed. Also
-- returns the position of the old ledger, and the start of the newest period (with `isHeld`).
local function decideKey(from, value, cost, mode)
  local isCheck, isTaking, isHeld = mode.isCheck, mode.isTaking, mode.isHeld
  -- Each limit has several values, so a single one at the end is "watch".
  local new, at, last = given[from + 1], from + 2, from + given[from] - 1
  local size, offset, isAllowed, oldEnd, newEnd = value and #value, #new + 1, true, 0, now
  local since, kept1, kept2
  if isHeld then
    since = 0
  end
  if value and find(value, new, 1, true) ~= 1 then
    new = nil
  end
  while new do
    -- The linker repeats the rest of this loop for each kind. The most frequent one comes first.
    local kind, limit = plainLimit(given, at, {
      tb = tokenBucket,
      lb = tokenBucket,
      sw = slidingWindow,
      fw = fixedWindow,
      cw = calendarWindow,
    })
    local format = string.rep('d', kind.width)
    local s = { 0, 0, 0, 0, 0, 0 }
    if value then
      if size < offset + (8 * kind.width - 1) then
        new = nil
        break
      end
      s[1], s[2], s[3], s[4], s[5], s[6] = unpackNumbers('<' .. format, value, offset)
      offset = offset + 8 * kind.width
      if not (s[1] >= 0 and s[1] < LARGEST and s[2] >= 0 and s[2] < LARGEST) then
        new = nil
        break
      end
      if kind.width > 2 and not (s[3] >= 0 and s[3] < LARGEST) then
        new = nil
        break
      end
      if
        kind.width == 6
        and not (s[4] >= 0 and s[4] < LARGEST and s[5] >= 0 and s[5] < LARGEST and s[6] >= 0 and s[6] < LARGEST)
      then
        new = nil
        break
      end
      local ends = kind.unusedFrom(limit, s, 1)
      if ends > oldEnd then
        oldEnd = ends
      end
    end
    kind.advance(limit, s, 1)
    if kind.period == 1 and isHeld and s[1] > since then
      since = s[1]
    end
    local us = kind.wait(limit, s, 1, cost)
    if us > 0 then
      isAllowed = false
    elseif isTaking then
      kind.take(limit, s, 1, cost)
    end
    local ends = kind.unusedFrom(limit, s, 1)
    if ends > newEnd then
      newEnd = ends
    end
    filled, at = filled + 1, at + (1 + kind.arity)
    if isCheck then
      reply[filled] = 2 * (s[1] - now)
    else
      reply[filled] = s[1]
    end
    if not (isCheck and limit.part == 0) then
      reply[filled + 1], filled = s[2], filled + (kind.width - 1)
      if kind.width == 3 then
        reply[filled] = s[3]
      end
      if kind.width == 6 then
        -- To leave out three zeros saves 2,000 instructions.
        if isCheck and s[4] == 0 and s[5] == 0 then
          filled = filled - 3
          reply[filled] = -s[3]
        else
          reply[filled - 3], reply[filled - 2], reply[filled - 1], reply[filled] = s[3], s[4], s[5], s[6]
        end
      end
    end
    -- Each pack copies and hashes the whole value. To keep two numbers for the next one saves 2,000 instructions.
    if kept1 then
      new, kept1 = pack('<c0dd' .. format, new, kept1, kept2, unpack(s, 1, kind.width)), nil
    elseif kind.width == 2 and at < last then
      kept1, kept2 = s[1], s[2]
    else
      new = pack('<c0' .. format, new, unpack(s, 1, kind.width))
    end
    if at >= last then
      break
    end
  end
  if value and size >= offset and new then
    -- A ledger stays as it is. It begins with its end, see ledger.lua.
    local ends = size >= offset + 23 and (size - offset) % 8 == 7 and unpackNumbers('<d', value, offset)
    new = ends and ends >= 0 and ends < LARGEST and new .. string.sub(value, offset)
    if new and ends > oldEnd then
      oldEnd = ends
    end
    if new and ends > newEnd then
      newEnd = ends
    end
  end
  return new, isAllowed, oldEnd, newEnd, offset, since
end

-- Runs the checks of one key, and writes it once. Returns false, and does nothing, if decideKey() cannot read it,
-- or if units may be held, and a check is denied or has thresholds.
local function checkKey(from, position, costs)
  local stored, cost, n = values[position], 1, 1
  if costs ~= true then
    cost = type(costs) == 'table' and costs[1] or costs
  end
  local value, isTaking, begin, storedEnd, valueEnd = stored, cost > 0, filled, nil, nil
  while true do
    local start = filled
    local new, isAllowed, oldEnd, newEnd, offset = decideKey(from, value, cost, { isCheck = true, isTaking = isTaking })
    -- Holds follow the first 24 bytes of a ledger, which begins with its end.
    if
      not new
      or value
        and #value >= offset + 24
        and unpackNumbers('<d', value, offset) > now
        and (not isAllowed or cost < 0 or given[from + given[from] - 1] == 'watch')
    then
      filled, value = begin, nil
      break
    elseif not isAllowed and isTaking and new ~= value then
      -- One limit denies, and another one may have given its units: decide again, and take nothing.
      filled, isTaking = start, false
    else
      if isAllowed and cost >= 0 then
        reply[start + 1] = reply[start + 1] + 1
      end
      if cost > 0 and (value or newEnd > now) then
        value, storedEnd, valueEnd = new, storedEnd or oldEnd, newEnd
      end
      if costs == true or costs == cost or n == #costs then
        break
      end
      cost, isTaking, n = costs[n + 1], costs[n + 1] > 0, n + 1
    end
  end
  if value and value ~= stored then
    write(KEYS[position], value, valueEnd, storedEnd, stored)
  end
  return value ~= nil
end

-- Takes the costs of the parts from index `first` to `last` of the list, if all are allowed. Returns whether they are.
-- With the `number` of a new record, they are a reservation: that saves 110,000 of 260,000 instructions.
local function takeParts(first, last, starts, number)
  local start, writes, parts = filled, { nil, nil, nil, nil, nil, nil }, ''
  filled = filled + 1
  reply[filled] = 1
  for i = first, last, 3 do
    filled = filled + 1
    reply[filled] = 1
    local from, value, cost, flags = starts[list[i]], values[list[i]], list[i + 1], filled
    local new, isAllowed, oldEnd, newEnd, offset, since =
      decideKey(from, value, cost, { isCheck = false, isTaking = true, isHeld = number })
    if number and new and isAllowed then
      local ends, resetAt, begin, finish = locateEntries(value, offset)
      if not ends then
        filled = start
        break
      end
      local ttlUs, head = list[last + 7], value and string.sub(new, 1, offset - 1) or new
      local entries, isAdded = withHold(value, begin, finish, since, now + ttlUs, ttlUs, cost)
      if ends < now + ttlUs then
        ends = now + ttlUs
      end
      if ends > newEnd then
        newEnd = ends
      end
      new = isAdded and head .. pack('<ddd', ends, resetAt, #entries / ENTRY_SIZE) .. entries
      reply[flags], reply[filled + 1], filled = TAKEN + HAS_HOLD, since, filled + 1
      local rules = string.sub(given[from + 1], (find(given[from + 1], '@', 1, true) or 0) + 1, -2)
      local text = partText(KEYS[list[i]], rules, cost, flags)
      parts = parts .. text
    end
    if not (new and isAllowed) then
      filled = start
      break
    end
    writes[i - first + 1], writes[i - first + 2], writes[i - first + 3] = new, newEnd, oldEnd
  end
  for i = first, filled > start and last or 0, 3 do
    write(KEYS[list[i]], writes[i - first + 1], writes[i - first + 2], writes[i - first + 3], values[list[i]])
    values[list[i]] = writes[i - first + 1]
  end
  if number and filled > start then
    writeRecord(number, 'A', list[last + 7], list[last + 8], list[last + 9], parts)
  end
  return filled > start
end

-- The position in KEYS of the first key whose commands have not run, or nil; and the index of the next command in
-- the list.
local nextKey, nextCommand = nil, 2
do
  -- By position in KEYS: the index of the key's policy in `given`.
  local starts, from, index = list and list[2] == 'T' and {}, FIRST_POLICY, FIRST_POLICY + given[FIRST_POLICY] - 1
  for position = 1, #values do
    index = index + 1
    local costs = given[index]
    if costs == '' then
      from, index = index + 1, index + 1 + given[index + 1]
      costs = given[index]
    end
    if starts then
      starts[position] = from
    end
    if costs then
      local isDone = checkKey(from, position, costs)
      if not isDone then
        nextKey = position
        break
      end
    end
  end
  while starts and not nextKey and list[nextCommand] == 'T' do
    local last = nextCommand + 3 * list[nextCommand + 1]
    local number = list[nextCommand + 2] > 0 and list[last + 6]
    if number and values[number] then
      break
    end
    local isTaken = takeParts(nextCommand + 3, last, starts, number)
    if not isTaken then
      break
    end
    nextCommand = last + 3 + list[nextCommand + 2]
  end
end

return nextKey, nextCommand
