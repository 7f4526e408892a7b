-- Refunds: units given back to a token bucket while units taken later are in use. These later units then return
-- earlier, and their marks must allow for it. Twin of algorithms/state/refunds.ts.
--
-- The refunds of a limit are `passed`, the sum of old ones, and `list`: the position and size of each other one, by
-- position.

local max, pack, sub, now, readNumbers = ...

-- Maximum of separate refunds per limit. Beyond that, the two nearest are merged.
local MAX_REFUNDS = 64

local function positionOf(refunds, instant)
  local total = refunds.passed
  for i = 2, #refunds.list, 2 do
    total = total + refunds.list[i]
  end
  return instant + total
end

local function positionTaken(refunds, instant)
  local position, last = positionOf(refunds, instant), refunds.list[#refunds.list - 1]
  -- Keeps only the sum.
  if last and last > position then
    refunds.passed, refunds.list = positionOf(refunds, 0), {}
  end
  return position
end

local function instantOf(refunds, position)
  local instant, list = position - refunds.passed, refunds.list
  for i = 1, #list, 2 do
    if list[i] > position then
      break
    end
    instant = instant - list[i + 1]
  end
  return instant
end

-- Removes the refund at an index of the list, and returns its size.
local function removeRefund(list, index)
  table.remove(list, index)
  return table.remove(list, index)
end

local function addRefund(refunds, position, size)
  local list, index = refunds.list, 1
  while list[index] and list[index] <= position do
    index = index + 2
  end
  table.insert(list, index, position)
  table.insert(list, index + 1, size)
  while list[1] and list[1] - refunds.passed - list[2] <= now do
    refunds.passed = refunds.passed + removeRefund(list, 1)
  end
  if #list <= 2 * MAX_REFUNDS then
    return
  end
  local nearest = 3
  for i = 5, #list, 2 do
    if list[i] - list[i - 2] < list[nearest] - list[nearest - 2] then
      nearest = i
    end
  end
  list[nearest - 1] = list[nearest - 1] + removeRefund(list, nearest)
end

-- Returns an id of eight characters for the rules of a policy.
local function idOf(policy)
  policy.id = policy.id or sub(redis.sha1hex(policy.rules), 1, 8)
  return policy.id
end

-- Reads the refunds of a key by limit. Stored are the id of the rules, then for each limit the sum of old refunds, the
-- number of separate ones, and the position and size of each. A limit without readable refunds gets none. Under other
-- rules each limit gets the largest sum; carry() in memory/key-ledgers.ts says why.
local function readRefunds(state, value)
  local width = (#value - 8) / 8
  local numbers, all, n, maxPassed = width > 0 and readNumbers(width, value, 9) or {}, {}, 1, 0
  while numbers[n + 1] and numbers[n + 1] % 1 == 0 and n + 1 + 2 * numbers[n + 1] <= width do
    local last = n + 1 + 2 * numbers[n + 1]
    local refunds = { passed = numbers[n], list = { unpack(numbers, n + 2, last) } }
    all[#all + 1], n, maxPassed = refunds, last + 1, max(maxPassed, positionOf(refunds, 0))
  end
  if #all == #state.limits and sub(value, 1, 8) == idOf(state.policy) then
    return all
  end
  all = {}
  for i = 1, #state.limits do
    all[i] = { passed = maxPassed, list = {} }
  end
  return all
end

-- Returns the stored form of the refunds of all limits; empty if there are none.
local function refundsText(all, policy)
  local text, isAny = '', false
  for i = 1, #all do
    local passed, list = all[i].passed, all[i].list
    isAny = isAny or passed > 0 or #list > 0
    text = text .. pack('<dd' .. string.rep('d', #list), passed, #list / 2, unpack(list))
  end
  return isAny and idOf(policy) .. text or ''
end

return positionOf, positionTaken, instantOf, addRefund, readRefunds, refundsText
