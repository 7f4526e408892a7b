-- Refunds: units given back to a token bucket while units taken later are in use. Twin of algorithms/state/refunds.ts.
--
-- A receipt identifies its units by a mark, which says when they will have returned. But a refund makes later units
-- return earlier. If their receipts did not allow for that, they would free the units of other requests. So there are
-- two timelines:
--
--   instant    a time on the clock. A refund moves the instants of all units that were taken later
--   position   an instant plus all refunds so far. It never moves, so marks are positions
--
-- Example, in seconds from now:
--
--                           refunds so far   the bucket is full at   mark
--   A takes 3               0                3                       3
--   B takes 2               0                5                       5
--   A gives all back        3                2                       the refund has size 3 and A's position, 3
--   C takes 1               3                3                       3 + 3 = 6
--
-- B's mark is after the position of the refund, so it now stands for the instant 5 - 3 = 2.
--
-- The refunds of one limit are a table. All its numbers are microseconds:
--   baseSum     the sum of the old refunds, which apply to every mark and so need no position
--   positions   the positions of the others, in ascending order
--   sizes       their sizes
--
-- The refunds of a key are stored at the end of its ledger, as eight characters and then doubles:
--   id of the rules | for each limit: baseSum, number of the others, position, size, position, size ...

local Call = require('call')
local Numbers = require('numbers')

local Refunds = {}

-- The most refunds with a position, for each limit. Beyond that, the two nearest are merged.
local MAX_REFUNDS = 64

local ID_BYTES = 8

local function createRefunds(baseSum)
  return { baseSum = baseSum, positions = {}, sizes = {} }
end

local function totalOf(refunds)
  local total = refunds.baseSum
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
  local instant = position - refunds.baseSum
  for index, refundPosition in ipairs(refunds.positions) do
    if refundPosition > position then
      break
    end
    instant = instant - refunds.sizes[index]
  end
  return instant
end

-- Returns the mark of the units just taken, after which the bucket is full at the instant `fullAt`.
-- Marks must not go backwards. So if a refund has a later position, this first folds all refunds into `baseSum`.
function Refunds.issueMark(refunds, fullAt)
  local position = Refunds.positionOf(refunds, fullAt)

  -- After a step back of the clock, a reset or a changed rate, all units return earlier than the refunds assume. Only
  -- their sum is still of use then.
  local lastPosition = refunds.positions[#refunds.positions]
  if lastPosition and lastPosition > position then
    refunds.baseSum, refunds.positions, refunds.sizes = totalOf(refunds), {}, {}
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
  return refunds.positions[1] - refunds.baseSum - refunds.sizes[1]
end

-- Adds a refund. The units after its position return earlier by its size.
function Refunds.add(refunds, position, size)
  local positions, sizes = refunds.positions, refunds.sizes

  local index = 1
  while positions[index] and positions[index] <= position do
    index = index + 1
  end
  table.insert(positions, index, position)
  table.insert(sizes, index, size)

  while positions[1] and instantOfFirst(refunds) <= Call.now do
    refunds.baseSum = refunds.baseSum + sizes[1]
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
    local baseSum, count = numbers[at], numbers[at + 1]
    if not count or count % 1 ~= 0 or at + 1 + 2 * count > #numbers then
      return byLimit
    end
    at = at + 2

    local refunds = createRefunds(baseSum)
    for index = 1, count do
      refunds.positions[index], refunds.sizes[index] = numbers[at], numbers[at + 1]
      at = at + 2
    end
    byLimit[#byLimit + 1] = refunds
  end
end

-- After a change of limits, any new limit may continue any earlier one. Each gets the largest sum, because a smaller
-- one would let a receipt give back units that have returned already.
local function forChangedLimits(stored, limitCount)
  local largest = 0
  for _, refunds in ipairs(stored) do
    largest = math.max(largest, totalOf(refunds))
  end

  local byLimit = {}
  for index = 1, limitCount do
    byLimit[index] = createRefunds(largest)
  end
  return byLimit
end

-- Returns the refunds of a key by limit, from their stored text. That may be empty.
function Refunds.decode(key, text)
  local count = (#text - ID_BYTES) / Numbers.BYTES
  local stored = splitByLimit(count > 0 and Numbers.read(text, ID_BYTES + 1, count) or {})
  if #stored == #key.limits and string.sub(text, 1, ID_BYTES) == rulesIdOf(key.policy) then
    return stored
  end

  local converted = forChangedLimits(stored, #key.limits)
  return converted
end

-- Returns the stored text for the refunds of all limits; '' if there are none.
function Refunds.encode(byLimit, policy)
  local text, hasAny = '', false
  for _, refunds in ipairs(byLimit) do
    local numbers = { refunds.baseSum, #refunds.positions }
    for index, position in ipairs(refunds.positions) do
      numbers[2 * index + 1], numbers[2 * index + 2] = position, refunds.sizes[index]
    end

    text = text .. struct.pack(Numbers.formatOf(#numbers), unpack(numbers))
    hasAny = hasAny or refunds.baseSum > 0 or Refunds.hasPositions(refunds)
  end
  return hasAny and rulesIdOf(policy) .. text or ''
end

return Refunds
