-- Runs the checks of a call in the first stage of the script. It stops at the first key that needs the second stage,
-- such as one with a block or with changed limits.
--
-- The checks of a key are given by their costs: a list such as [1, 5, -1], a single number, or true for one check of
-- cost 1, which Redis reads faster than a number. A cost of -1 only peeks.
--
-- The answer to a check is the state of each limit, in a short form, since each digit costs time:
--   - The first number is an instant. It is sent relative to now, and doubled.
--   - If the cost was taken, the very first number is raised by 1, and so is odd.
--   - A bucket without fractions of microseconds sends only its first number.
--   - A calendar window whose last three numbers are zeros leaves them out, and negates the number before them.

local Call = require('call')
local Expiry = require('expiry')
local PlainKey = require('plain-key')
local Policies = require('policies')
local Reply = require('reply')

local PlainChecks = {}

-- Denials, peeks and thresholds must report the units that reservations hold. Only the second stage adds those up.
local function needsSecondStage(result, policyAt, cost)
  return not result.value
    or result.mayHaveHolds and (not result.isAllowed or cost < 0 or Policies.hasThresholds(policyAt))
end

-- Runs one check, and updates `key` with its result. Nothing is written to Redis yet.
local function checkOnce(key, policyAt, cost)
  local replyLength, isTaking = Reply.length, cost > 0

  -- This loop runs twice at most.
  while true do
    local result = PlainKey.decide(policyAt, key.value, cost, { isCheck = true, isTaking = isTaking })

    if needsSecondStage(result, policyAt, cost) then
      key.isDeferred = true
      break
    elseif not result.isAllowed and isTaking and result.value ~= key.value then
      -- One limit denies, and another may have given its units. Decide again, and take nothing.
      Reply.length, isTaking = replyLength, false
    else
      if result.isAllowed and cost >= 0 then
        Reply.items[replyLength + 1] = Reply.items[replyLength + 1] + 1
      end

      -- A new key that is still unused is not worth storing.
      if cost > 0 and (key.value or result.newEnd > Call.now) then
        key.value, key.newEnd = result.value, result.newEnd
        key.oldEnd = key.oldEnd or result.oldEnd
      end
      break
    end
  end
end

-- Runs the checks of one key, and writes it once. If the key needs the second stage, returns true and changes nothing.
local function checkKey(policyAt, position, costs)
  local stored, replyLength = Call.values[position], Reply.length
  local key = { value = stored, isDeferred = false, oldEnd = nil, newEnd = nil }

  local cost, costList, index = 1, nil, 1
  if costs ~= true then
    costList = type(costs) == 'table' and costs
    cost = costList and costList[1] or costs
  end

  while true do
    checkOnce(key, policyAt, cost)
    if not costList or index == #costList or key.isDeferred then
      break
    end
    index = index + 1
    cost = costList[index]
  end

  if key.isDeferred then
    Reply.length = replyLength
  elseif key.value ~= stored then
    Expiry.write(KEYS[position], key.value, key.newEnd, key.oldEnd, stored)
  end
  return key.isDeferred
end

-- Returns the position in KEYS of the first key whose checks have not run, or nil if all have.
-- `policyAtByKey` is optional, and receives the index of each key's policy. policies.lua has their layout.
function PlainChecks.run(policyAtByKey)
  local nextKey = nil
  local policyAt = Call.FIRST_POLICY
  local checksAt = Policies.firstChecksAt(Call.FIRST_POLICY)

  for position = 1, #Call.values do
    local costs = Call.policies[checksAt]
    if costs == Policies.SEPARATOR then
      policyAt = checksAt + 1
      checksAt = Policies.firstChecksAt(policyAt)
      costs = Call.policies[checksAt]
    end
    checksAt = checksAt + 1

    if policyAtByKey then
      policyAtByKey[position] = policyAt
    end
    if costs then
      local isDeferred = checkKey(policyAt, position, costs)
      if isDeferred then
        nextKey = position
        break
      end
    end
  end
  return nextKey
end

return PlainChecks
