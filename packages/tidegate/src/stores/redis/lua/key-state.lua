-- Operations on all limits of one key: peek, take and charge. Twin of algorithms/state/key-state.ts.
--
-- keys.lua describes the table of a key, and algorithms.lua the operations on one limit. A soft limit counts like any
-- other, but never denies.

local Call = require('call')
local ChangedLimits = require('changed-limits')
local Drafts = require('periods/drafts')
local Metadata = require('metadata')
local SlidingWindow = require('sliding-window/arithmetic')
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

-- Call it with the units that a key has taken, or below 0 with those that it has given back.
function KeyState.chargeInactive(key, units)
  if key.metadata.inactiveUntil > 0 then
    ChangedLimits.chargeLargerBuckets(key, units)
  end
end

-- Remembers that a key was checked under the choice of its policy. Call it before the key gets its units.
function KeyState.storeChoice(key)
  if key.policy.keepsPeriods and key.metadata.choice ~= key.policy.choice and key.metadata.choice ~= '' then
    Drafts.keepLargerTerms(key)
  end
  Metadata.storeChoice(key)
end

-- Takes a cost from all limits, after a peek that allowed it. Concurrency limits give units only to a `permit` id.
-- `unitsByLimit` is optional, and receives the units that each limit gave.
function KeyState.take(key, cost, permit, unitsByLimit)
  local takesUnits = cost > 0 and (permit or key.policy.hasCounts)
  if takesUnits and key.metadata ~= key.policy.metadata then
    KeyState.storeChoice(key)
  end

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
  KeyState.chargeInactive(key, cost)
end

-- Takes units even if they are not available.
function KeyState.charge(key, units)
  for index, limit in ipairs(key.limits) do
    local state = key.states[index]
    limit.algorithm.advance(limit, state)
    limit.algorithm.charge(limit, state, unitsToTake(limit, state, units))
  end
  KeyState.chargeInactive(key, units)
end

-- Returns the numbers that the client gets for the advanced state of one limit.
function KeyState.summarize(key, index)
  local limit, state = key.limits[index], key.states[index]
  return limit.hasSpans and { SlidingWindow.summarize(limit, state) } or state
end

-- Returns the instant from which all limits of a key are as if never used, or any past one.
function KeyState.unusedFrom(key)
  local latest, limits = 0, key.policy.limits
  for index = 1, #limits do
    local limit = limits[index]
    local instant = limit.algorithm.unusedFrom(limit, key.states[index])
    if instant > latest then
      latest = instant
    end
  end
  return latest
end

-- Remembers the plan and the grants of a denied request, which is often the first one on a smaller plan. The key must
-- be blocked, or have a count under the denied limits. Readers ignore any other record, so it would only erase the plan
-- in which the key has its counts.
function KeyState.recordDenied(key, cost, permit)
  local metadata = key.metadata
  local asksForUnits = cost > 0 and (permit or key.policy.hasCounts)
  if not asksForUnits or metadata.choice == key.policy.choice then
    return
  end

  if math.max(KeyState.unusedFrom(key), metadata.blockedUntil) > Call.now then
    KeyState.storeChoice(key)
  end
end

return KeyState
