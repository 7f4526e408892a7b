-- Finds, releases and extends a permit on all limits of a key. Twin of findPermit() and its neighbours in
-- algorithms/state/key-state.ts.
--
-- A permit is the units that concurrency limits have granted under an id. If the limits of a key have changed since,
-- it may be in an inactive count: the state of a former limit, which the key keeps for a while (counts.lua).
--
-- An `action` is find(), release() or extend() of concurrency/arithmetic.lua.

local Call = require('call')
local Concurrency = require('concurrency/arithmetic')
local Keys = require('keys')
local Metadata = require('metadata')
local Numbers = require('numbers')

local Permits = {}

-- Advances a key, and runs an action on its concurrency limits. Returns the units of the permit and its earliest end;
-- nil if no limit holds it.
local function onActiveLimits(key, action, id)
  local firstUnits, firstEnd = nil, Numbers.NEVER
  for index = 1, #key.limits do
    local limit, state = key.limits[index], key.states[index]
    limit.algorithm.advance(limit, state)

    if limit.kind == 'concurrency' then
      local units, ends = action(limit, state, id)
      if units and ends < firstEnd then
        firstUnits, firstEnd = units, ends
      end
    end
  end
  return firstUnits, firstEnd
end

local function onInactiveCount(count, action, id)
  -- Advancing may write, and a search must change nothing.
  if action ~= Concurrency.find then
    count.limit.algorithm.advance(count.limit, count.state)
  end
  return action(count.limit, count.state, id)
end

-- Runs an action on the active and the inactive limits of a key. Returns whether any of them held the permit.
local function onAllLimits(key, action, id)
  local isHeld = key.policy.hasPermits and onActiveLimits(key, action, id) ~= nil
  if key.metadata.inactiveUntil <= Call.now then
    return isHeld
  end

  local inactive = Metadata.loadInactive(key)
  for _, count in ipairs(inactive) do
    if count.limit.kind == 'concurrency' then
      -- The client cannot declare this Redis key, so Kvrocks refuses to write it. The permit then ends with its ttl.
      local hasSucceeded, units = pcall(onInactiveCount, count, action, id)
      if hasSucceeded and units then
        isHeld = true
      end
    end
  end
  return isHeld
end

-- A key with inactive counts always has metadata of its own (metadata.lua).
local function mayHaveInactiveCounts(key)
  return not key.metadata.isShared
end

-- Whether a key was stored under the limits and the plan of its policy, without a block or inactive counts.
local function hasUsualValue(key)
  return key.metadata == key.policy.metadata
end

-- Whether a key that was read for a peek can be changed as it is: none of its limits has entries to remove or convert.
local function needsNoCleanup(key)
  if not hasUsualValue(key) then
    return false
  end

  local limits = key.policy.limits
  for index = 1, #limits do
    local kind, state = limits[index].kind, key.states[index]
    if kind == 'sliding-log' or kind == 'concurrency' and not Concurrency.isUpToDate(state) then
      return false
    end
  end
  return true
end

-- Returns the `units` of a permit and the instant at which it `ends`; nil if no active limit of the key holds it.
function Permits.find(key, id)
  local units, ends = onActiveLimits(key, Concurrency.find, id)
  return units and { units = units, ends = ends }
end

-- Releases a permit of the key at a position in KEYS. Returns false, and changes nothing, if the key does not hold it.
function Permits.release(position, id)
  local key = Keys.forPeek(position)
  local canHoldPermits = key.policy.hasPermits or mayHaveInactiveCounts(key)
  if not canHoldPermits then
    return false
  end

  -- A failed release must write nothing, so the permit is searched first. But without a cleanup, only a successful
  -- release writes. To skip the search then saves a fifth of the time.
  if key.policy.hasPermits and needsNoCleanup(key) then
    local isReleased = onActiveLimits(key, Concurrency.release, id) ~= nil
    if isReleased then
      Keys.keepChanges(position, key)
    end
    return isReleased
  end

  if not onAllLimits(key, Concurrency.find, id) then
    return false
  end
  return onAllLimits(Keys.forChange(position), Concurrency.release, id)
end

-- Restarts the ttl of a permit of the key at a position in KEYS. Returns false if the key does not hold it.
function Permits.extend(position, id)
  if not onAllLimits(Keys.forPeek(position), Concurrency.find, id) then
    return false
  end
  return onActiveLimits(Keys.forChange(position), Concurrency.extend, id) ~= nil
end

return Permits
