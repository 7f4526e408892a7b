-- Operations on all limits of one key: peek, take, charge and give back.
-- Twin of algorithms/state/key-state.ts and receipts.ts.
--
-- keys.lua describes the table of a key, and algorithms.lua the operations on one limit. A soft limit counts like any
-- other, but never denies. A receipt identifies the units of a take by a `mark` for each limit (receipts.lua).

local Call = require('call')
local Ledger = require('ledger')
local Metadata = require('metadata')
local Numbers = require('numbers')
local Refunds = require('refunds')
local TokenBucket = require('token-bucket/arithmetic')

local KeyState = {}

-- Advances a key to now. Returns nil if nothing would delay the cost, or else the delay:
--   waitUs   the longest wait of the key's block and its hard limits; 0 if only soft limits have one
--   waits    by limit, the waits above 0; nil if there are none
-- A waiter does not queue in a leaky bucket, because it might give up. It waits until its slot is due instead.
function KeyState.peek(key, cost, isWaiter)
  local longestUs, waits = Metadata.blockedFor(key), nil

  local limits, states = key.limits, key.states
  for index = 1, #limits do
    local limit, state = limits[index], states[index]
    local algorithm = limit.algorithm
    algorithm.advance(limit, state)

    local waitUs = cost > 0 and algorithm.wait(limit, state, cost) or 0
    if isWaiter and TokenBucket.isLeaky(limit) then
      waitUs = math.max(waitUs, TokenBucket.waitForSlot(limit, state, cost))
    end

    if waitUs > 0 then
      waits = waits or {}
      waits[index] = waitUs
      if not limit.isSoft and waitUs > longestUs then
        longestUs = waitUs
      end
    end
  end

  if longestUs > 0 or waits then
    return { waitUs = longestUs, waits = waits }
  end
  return nil
end

-- Whether a result of peek() denies the cost.
function KeyState.denies(delay)
  return delay and delay.waitUs > 0
end

-- Returns the units to take from a limit: a soft bucket gives no more than it has left.
local function unitsToTake(limit, state, units)
  if not (limit.isSoft and limit.isTokenBucket) then
    return units
  end
  local left = limit.capacity - limit.algorithm.consumed(limit, state)
  return math.min(units, math.max(left, 0))
end

-- Takes a cost from all limits, after a peek that allowed it. Concurrency limits give units only to a `permit` id.
-- `unitsByLimit` is optional, and receives the units that each limit gave.
function KeyState.take(key, cost, permit, unitsByLimit)
  local limits, states = key.limits, key.states
  for index = 1, #limits do
    local limit, state = limits[index], states[index]
    local units, take = cost, limit.algorithm.take
    if limit.isSoft then
      units, take = unitsToTake(limit, state, cost), limit.algorithm.charge
    end

    if units > 0 then
      take(limit, state, units, permit)
    end
    if unitsByLimit then
      unitsByLimit[index] = units
    end
  end

  local hasTakenUnits = cost > 0 and (permit or key.policy.hasCounts)
  if hasTakenUnits and key.metadata ~= key.policy.metadata then
    Metadata.storeChoice(key)
  end
end

-- Takes units even if they are not available.
function KeyState.charge(key, units)
  for index, limit in ipairs(key.limits) do
    local state = key.states[index]
    limit.algorithm.advance(limit, state)
    limit.algorithm.charge(limit, state, unitsToTake(limit, state, units))
  end
end

-- Returns the instant at which the units of a receipt would return to a token bucket by themselves. Their `mark` is
-- that instant as of their take, and the bucket's `refunds` since then have brought it forward. Both are optional.
local function returnInstantOf(mark, takenAt, refunds)
  if mark and refunds then
    local instant = Refunds.instantOf(refunds, mark)
    return instant
  end
  return mark or takenAt
end

-- Whether no units were taken after those with this mark. In a bucket whose units return within a microsecond, or after
-- a refund in the middle, an equal mark does not prove that.
local function areNewest(mark, newestMark, limit, refunds)
  return mark == newestMark and limit.wholeUs > 0 and not (refunds and Refunds.hasPositions(refunds))
end

-- Gives units back to a token bucket while other receipts may be open. Example: A and then B take 1 s of refill each.
-- If A gives its units back, those of B return 1 s earlier, and the ledger must record that for B's receipt (see
-- refunds.lua). If B gives its units back, nothing changes for A. So most keys never record a refund.
local function giveToBucket(key, index, units, mark, takenAt)
  local limit, state = key.limits[index], key.states[index]
  local refunds = key.ledger.refunds and key.ledger.refunds[index]

  local fullAt = Numbers.later(state[TokenBucket.FULL_AT], Call.now)
  local newestMark = refunds and Refunds.positionOf(refunds, fullAt) or fullAt
  local returnsAt = returnInstantOf(mark, takenAt, refunds)
  local givenUs = limit.algorithm.give(limit, state, units, returnsAt)

  if givenUs > 0 and not areNewest(mark, newestMark, limit, refunds) then
    -- Units without a mark count as the newest. Their refund begins before them, since a receipt may cover some.
    local hasMark = mark and mark ~= Numbers.NEVER
    key.ledger.refunds = key.ledger.refunds or Refunds.decode(key, '')
    Refunds.add(key.ledger.refunds[index], hasMark and mark or newestMark - givenUs, givenUs)
  end
end

-- Gives back units of a receipt, see receipts.lua. Returns false if the key was reset after they were taken.
-- `isRollback` means that their request never ran, because another of its keys was denied.
function KeyState.giveBack(key, units, receipt, isRollback)
  local ledger = key.ledger and Ledger.open(key)
  if ledger and receipt.takenAt <= ledger.resetAt then
    return false
  end

  for index = 1, #key.limits do
    local limit, state = key.limits[index], key.states[index]
    local given = receipt.lacking and units - receipt.lacking[index] or units
    local mark = receipt.marks and receipt.marks[index]

    limit.algorithm.advance(limit, state)
    if given > 0 and ledger and limit.isTokenBucket then
      giveToBucket(key, index, given, mark, receipt.takenAt)
    elseif given > 0 then
      limit.algorithm.give(limit, state, given, mark or receipt.takenAt, isRollback)
    end
  end
  return true
end

return KeyState
