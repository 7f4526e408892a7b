-- Finds, releases and extends a permit on all limits of a key. Twin of findPermit() and its neighbours in
-- algorithms/state/key-state.ts.
--
-- A permit is the units that concurrency limits have granted under an id. If the limits of a key have changed since,
-- it may be in an inactive count: the state of a former limit, which the key keeps for a while (counts.lua).
--
-- A release or an extension that fails must write nothing. So each first searches a read-only view of the key, from
-- Keys.forPeek(), and opens the key for a change only if it holds the permit.

local Call = require('call')
local Concurrency = require('concurrency/arithmetic')
local Keys = require('keys')
local Metadata = require('metadata')
local Numbers = require('numbers')

local Permits = {}

-- Advances all limits of a key to now, and runs Concurrency.find(), release() or extend() on the concurrency limits.
-- Returns the units of the permit and its earliest end; nil if no limit holds it.
local function advanceAndRun(key, action, id)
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

local function hasInactiveCounts(key)
  return key.metadata.inactiveUntil > Call.now
end

-- Runs an action on the inactive counts of concurrency limits. Returns whether any of them held the permit.
local function runOnInactive(key, action, id)
  local isHeld = false
  local inactive = Metadata.loadInactive(key)
  for _, count in ipairs(inactive) do
    if count.limit.kind == 'concurrency' then
      -- The client cannot declare this Redis key, so Kvrocks refuses to write it. The permit then ends with its ttl.
      local hasSucceeded, units = pcall(action, count.limit, count.state, id)
      if hasSucceeded and units then
        isHeld = true
      end
    end
  end
  return isHeld
end

-- Inactive counts have no read-only view, and advancing may write. So they are searched as they are.
local function isHeldAnywhere(key, id)
  local isHeld = key.policy.hasPermits and advanceAndRun(key, Concurrency.find, id) ~= nil
  if hasInactiveCounts(key) and runOnInactive(key, Concurrency.find, id) then
    return true
  end
  return isHeld
end

local function releaseFromInactive(limit, state, id)
  limit.algorithm.advance(limit, state)
  return Concurrency.release(limit, state, id)
end

-- Returns whether any active limit or inactive count held the permit.
local function releaseEverywhere(key, id)
  local wasHeld = key.policy.hasPermits and advanceAndRun(key, Concurrency.release, id) ~= nil
  if hasInactiveCounts(key) and runOnInactive(key, releaseFromInactive, id) then
    return true
  end
  return wasHeld
end

-- A key with inactive counts always has metadata of its own (metadata.lua).
local function mayHaveInactiveCounts(key)
  return not key.metadata.isShared
end

-- Whether a key was stored under the limits and the plan of its policy, without a block or inactive counts.
-- All such keys share the metadata table of their policy.
local function hasUsualValue(key)
  return key.metadata == key.policy.metadata
end

-- Whether advancing a key would write nothing: none of its limits has entries to remove or convert.
local function advancesWithoutWrites(key)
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
  local units, ends = advanceAndRun(key, Concurrency.find, id)
  return units and { units = units, ends = ends }
end

-- Releases a permit of the key at a position in KEYS. Returns false, and changes nothing, if the key does not hold it.
function Permits.release(position, id)
  local key = Keys.forPeek(position)
  local canHoldPermits = key.policy.hasPermits or mayHaveInactiveCounts(key)
  if not canHoldPermits then
    return false
  end

  -- A shortcut that saves a fifth of the time. If advancing writes nothing, then only a successful release writes. So
  -- the search can be skipped, and the view itself becomes the changed key.
  if key.policy.hasPermits and advancesWithoutWrites(key) then
    local isReleased = advanceAndRun(key, Concurrency.release, id) ~= nil
    if isReleased then
      Keys.keepChanges(position, key)
    end
    return isReleased
  end

  if not isHeldAnywhere(key, id) then
    return false
  end
  return releaseEverywhere(Keys.forChange(position), id)
end

-- Restarts the ttl of a permit of the key at a position in KEYS. Returns false if the key does not hold it.
function Permits.extend(position, id)
  if not isHeldAnywhere(Keys.forPeek(position), id) then
    return false
  end
  return advanceAndRun(Keys.forChange(position), Concurrency.extend, id) ~= nil
end

return Permits
