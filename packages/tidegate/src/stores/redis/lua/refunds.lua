-- Refunds: units given back to a token bucket while units taken later are in use. These later units then return
-- earlier, and their marks must allow for it. Twin of algorithms/refunds.ts.

local max, pack, sub, now, readNumbers = ...

-- Maximum of separate refunds per limit. Beyond that, the two nearest are merged.
local MAX_REFUNDS = 64

local function createRefunds() return { passed = 0, places = {}, sizes = {} } end

local function totalOf(refunds)
  local total = refunds.passed
  for i = 1, #refunds.sizes do total = total + refunds.sizes[i] end
  return total
end

-- Keeps only the sum.
local function mergeAll(refunds) refunds.passed, refunds.places, refunds.sizes = totalOf(refunds), {}, {} end

local function placeOf(refunds, instant) return instant + totalOf(refunds) end

local function placeTaken(refunds, instant)
  local place, last = placeOf(refunds, instant), refunds.places[#refunds.places]
  if last and last > place then mergeAll(refunds) end
  return place
end

local function instantOf(refunds, place)
  local instant = place - refunds.passed
  for i = 1, #refunds.places do
    if refunds.places[i] > place then break end
    instant = instant - refunds.sizes[i]
  end
  return instant
end

local function addRefund(refunds, place, size)
  if size <= 0 then return end
  local places, sizes, index = refunds.places, refunds.sizes, 1
  while places[index] and places[index] <= place do index = index + 1 end
  table.insert(places, index, place)
  table.insert(sizes, index, size)
  while places[1] and places[1] - refunds.passed - sizes[1] <= now do
    refunds.passed = refunds.passed + sizes[1]
    table.remove(places, 1)
    table.remove(sizes, 1)
  end
  if #places <= MAX_REFUNDS then return end
  local nearest = 2
  for i = 3, #places do
    if places[i] - places[i - 1] < places[nearest] - places[nearest - 1] then nearest = i end
  end
  sizes[nearest - 1] = sizes[nearest - 1] + sizes[nearest]
  table.remove(places, nearest)
  table.remove(sizes, nearest)
end

-- Returns an id of eight characters for the rules of a policy.
local function idOf(policy)
  policy.id = policy.id or sub(redis.sha1hex(policy.rules), 1, 8)
  return policy.id
end

-- Reads the refunds of a key by limit. Stored are the id of the rules, then for each limit the sum of old refunds, the
-- number of separate ones, and the place and size of each. A limit without readable refunds gets none. Under other
-- rules each limit gets the largest sum; carry() in memory/key-histories.ts says why.
local function readRefunds(state, value)
  local width = (#value - 8) / 8
  local numbers, list, n, most = width > 0 and readNumbers(width, value, 9) or {}, {}, 1, 0
  while numbers[n + 1] and n + 1 + 2 * numbers[n + 1] <= width do
    local refunds, count = createRefunds(), numbers[n + 1]
    refunds.passed = numbers[n]
    for k = 1, count do refunds.places[k], refunds.sizes[k] = numbers[n + 2 * k], numbers[n + 2 * k + 1] end
    list[#list + 1], n, most = refunds, n + 2 + 2 * count, max(most, totalOf(refunds))
  end
  if sub(value, 1, 8) == idOf(state.policy) and #list == #state.limits then return list end
  list = {}
  for i = 1, #state.limits do list[i] = { passed = most, places = {}, sizes = {} } end
  return list
end

-- Returns the stored form of refunds; empty if there are none.
local function refundsText(list, policy)
  local numbers, isAny = {}, false
  for i = 1, #list do
    local refunds = list[i]
    isAny = isAny or refunds.passed > 0 or #refunds.places > 0
    numbers[#numbers + 1] = refunds.passed
    numbers[#numbers + 1] = #refunds.places
    for n = 1, #refunds.places do
      numbers[#numbers + 1] = refunds.places[n]
      numbers[#numbers + 1] = refunds.sizes[n]
    end
  end
  return isAny and pack('<c8' .. string.rep('d', #numbers), idOf(policy), unpack(numbers)) or ''
end

return createRefunds, placeOf, placeTaken, instantOf, addRefund, readRefunds, refundsText
