-- The waits of the parts of a take. See take.lua for the layout of the list.

local max, list, NEVER, blockedFor, block, stateOf, peek, yieldFor, recordDenial = ...

-- Lets the units of a key share a denial. Twin of joinUnits() in memory-take.ts, which says how.
local function joinUnits(first, last, delays)
  local waits, blocks, isCertain = {}, {}, {}
  -- The last braces have the policy and the key. A hash tag may come before them, and the unit after them.
  local function nameAt(i)
    return string.match(stateOf(list[i]).key, '({[^}]*})[^}]*$')
  end
  for i = first, last, 3 do
    local name = nameAt(i)
    delays[i] = delays[i] or { wait = 0 }
    waits[name] = max(waits[name] or 0, delays[i].wait)
    blocks[name] = max(blocks[name] or 0, blockedFor(stateOf(list[i])))
  end
  for i = first, last, 3 do
    local state, name = stateOf(list[i]), nameAt(i)
    local mayBlock = state.policy.blockUs > 0 and blocks[name] == 0 and waits[name] < NEVER and delays[i].waits
    if mayBlock and recordDenial(state, list[i + 1], delays[i].waits) then
      isCertain[name] = true
    end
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
    if waiter and wait == 0 then
      wait = yieldFor(waiter, (i - first) / 3 + 1)
    end
    if wait > 0 or waits then
      delays = delays or {}
      delays[i] = { wait = wait, waits = waits }
      isJoined = isJoined or wait > 0 and (list[i + 2] or state.policy.blockUs > 0)
    end
  end
  if not delays then
    return 0
  end
  if isJoined then
    joinUnits(first, last, delays)
  end
  for i = first, last, 3 do
    if delays[i] and not list[i + 2] then
      longest = max(longest, delays[i].wait)
    end
  end
  return longest, delays
end

return peekAll
