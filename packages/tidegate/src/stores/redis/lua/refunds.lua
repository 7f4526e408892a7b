-- Refunds: units given back to a token bucket while units taken later are in use. Twin of algorithms/state/refunds.ts.
--
-- A receipt marks its units by the instant at which they will have returned. After a refund, later units return
-- earlier, and their receipts must allow for that, or they would free the units of other requests. So a mark is a
-- position on a timeline that refunds do not move: the position of an instant is the instant plus all refunds so far.
--
-- Example, in seconds from now: A takes 3, and gets the mark 3. B takes 2, and gets the mark 5. A gives all back, which
-- is a refund of size 3 at position 3. The mark of B lies behind it, and now stands for the instant 5 - 3 = 2. If C
-- then takes 1, the bucket is full at the instant 3, and C gets the mark 3 + 3 = 6.
--
-- The refunds of one limit are a table. All its numbers are microseconds:
--   passed      the sum of the refunds whose position has passed, or is no longer kept
--   positions   the positions of the others, in ascending order
--   sizes       their sizes
--
-- The refunds of a key are stored at the end of its ledger, as eight characters and then doubles:
--   id of the rules | for each limit: passed, number of the others, position, size, position, size ...

local Call = require('call')
local Numbers = require('numbers')

local Refunds = {}

-- The most refunds with a position, for each limit. Beyond that, the two nearest are merged.
local MAX_REFUNDS = 64

local ID_BYTES = 8

local function createRefunds(passed)
  return { passed = passed, positions = {}, sizes = {} }
end

local function totalOf(refunds)
  local total = refunds.passed
  for index = 1, #refunds.sizes do
    total = total + refunds.sizes[index]
  end
  return total
end

function Refunds.hasPositions(refunds)
  return #refunds.positions > 0
end

function Refunds.positionOf(refunds, instant)
  return instant + totalOf(refunds)
end

-- Returns the current instant of a position, or an earlier one.
function Refunds.instantOf(refunds, position)
  local instant = position - refunds.passed
  for index, refundPosition in ipairs(refunds.positions) do
    if refundPosition > position then
      break
    end
    instant = instant - refunds.sizes[index]
  end
  return instant
end

-- Returns the mark of the units just taken, after which the bucket is full at the instant `fullAt`.
-- Forgets the positions if one lies behind that mark, which would be out of order.
function Refunds.markTaken(refunds, fullAt)
  local position = Refunds.positionOf(refunds, fullAt)

  -- After a step back of the clock, a reset or a changed rate, all units return earlier than the refunds assume. Only
  -- their sum is still of use then.
  local lastPosition = refunds.positions[#refunds.positions]
  if lastPosition and lastPosition > position then
    refunds.passed, refunds.positions, refunds.sizes = totalOf(refunds), {}, {}
  end
  return position
end

-- Merges the two nearest refunds at the position of the first. Units between them then seem to return too early.
local function joinNearest(positions, sizes)
  local nearest = 2
  for index = 3, #positions do
    if positions[index] - positions[index - 1] < positions[nearest] - positions[nearest - 1] then
      nearest = index
    end
  end

  sizes[nearest - 1] = sizes[nearest - 1] + sizes[nearest]
  table.remove(positions, nearest)
  table.remove(sizes, nearest)
end

-- Returns the instant at which all units before the first refund have returned. Its position then no longer matters.
local function instantOfFirst(refunds)
  return refunds.positions[1] - refunds.passed - refunds.sizes[1]
end

-- Adds a refund. The units behind its position return earlier by its size.
function Refunds.add(refunds, position, size)
  local positions, sizes = refunds.positions, refunds.sizes

  local index = 1
  while positions[index] and positions[index] <= position do
    index = index + 1
  end
  table.insert(positions, index, position)
  table.insert(sizes, index, size)

  while positions[1] and instantOfFirst(refunds) <= Call.now do
    refunds.passed = refunds.passed + sizes[1]
    table.remove(positions, 1)
    table.remove(sizes, 1)
  end

  if #positions > MAX_REFUNDS then
    joinNearest(positions, sizes)
  end
end

local function rulesIdOf(policy)
  policy.rulesId = policy.rulesId or string.sub(redis.sha1hex(policy.rules), 1, ID_BYTES)
  return policy.rulesId
end

-- Returns the refunds of each limit in a list of stored numbers, up to the first that is malformed.
local function splitByLimit(numbers)
  local byLimit, at = {}, 1
  while true do
    local passed, count = numbers[at], numbers[at + 1]
    if not count or count % 1 ~= 0 or at + 1 + 2 * count > #numbers then
      return byLimit
    end
    at = at + 2

    local refunds = createRefunds(passed)
    for index = 1, count do
      refunds.positions[index], refunds.sizes[index] = numbers[at], numbers[at + 1]
      at = at + 2
    end
    byLimit[#byLimit + 1] = refunds
  end
end

-- Returns the refunds of a key by limit, from their stored text. That may be empty.
function Refunds.decode(key, text)
  local count = (#text - ID_BYTES) / Numbers.BYTES
  local stored = splitByLimit(count > 0 and Numbers.read(text, ID_BYTES + 1, count) or {})
  if #stored == #key.limits and string.sub(text, 1, ID_BYTES) == rulesIdOf(key.policy) then
    return stored
  end

  -- The limits have changed, and any of them may continue any earlier one. Each gets the largest sum, because a smaller
  -- one would let a receipt give back units that have returned already.
  local largest = 0
  for _, refunds in ipairs(stored) do
    largest = math.max(largest, totalOf(refunds))
  end

  local byLimit = {}
  for index = 1, #key.limits do
    byLimit[index] = createRefunds(largest)
  end
  return byLimit
end

-- Returns the stored text for the refunds of all limits; '' if there are none.
function Refunds.encode(byLimit, policy)
  local text, hasAny = '', false
  for _, refunds in ipairs(byLimit) do
    local numbers = { refunds.passed, #refunds.positions }
    for index, position in ipairs(refunds.positions) do
      numbers[2 * index + 1], numbers[2 * index + 2] = position, refunds.sizes[index]
    end

    text = text .. struct.pack(Numbers.formatOf(#numbers), unpack(numbers))
    hasAny = hasAny or refunds.passed > 0 or Refunds.hasPositions(refunds)
  end
  return hasAny and rulesIdOf(policy) .. text or ''
end

return Refunds
