-- Writes the answers that take nothing: the current states of keys, the prefix of an answer, and answers to retries.
--
-- A part is one key of a command, and a permit the units that a concurrency limit has granted under an id. A retry is a
-- command whose id has a permit already, or a record: the stored first answer (records.lua). Its answer is:
--
--   status | instant | units of its permit, or 0 | microseconds left for that permit, or 0 | answer for each part
--
--   status            the first answer was                    the parts have        the instant is
--   RECORDED_DONE     allowed                                 the recorded states   that of the first answer
--   RECORDED_DENIAL   denied                                  the recorded states   that of the first answer
--   DONE_BEFORE       allowed, under other limits             the current states    that of the first answer
--   DENIED_BEFORE     revoked, or denied under other limits   the current states    the end of the record
--   HELD_ALREADY      not recorded, but its permit lasts      the current states    now

local Call = require('call')
local KeyState = require('key-state')
local Keys = require('keys')
local Metadata = require('metadata')
local Numbers = require('numbers')
local PartAnswer = require('part-answer')
local Permits = require('permits')
local Policies = require('policies')
local Records = require('records')
local Reply = require('reply')

local Answers = {}

-- Twin of the constant in stores/tombstones.ts.
local CANCELLED_WAIT_US = 1000

-- Appends the current state of each part's key.
function Answers.pushStates(parts)
  for index = 1, #parts do
    local key = Keys.forPeek(parts[index].position)
    PartAnswer.push(key, PartAnswer.NO_FLAGS, KeyState.peek(key, 0))
  end
end

-- Like pushStates(), with the waits for the costs of the parts.
function Answers.pushPeeks(parts)
  for index = 1, #parts do
    local key = Keys.forPeek(parts[index].position)
    PartAnswer.push(key, PartAnswer.NO_FLAGS, KeyState.peek(key, parts[index].cost))
  end
end

-- The answers to checks and to usage have no room for a block, held units or the key's last choice of plan. If there
-- is any of them, a string before the answer has all three.
function Answers.pushPrefix(key, heldUnits, choice)
  local blockedUs = Metadata.blockedFor(key)
  if blockedUs > 0 or heldUnits > 0 or choice ~= '' then
    Reply.push(string.format('!%.0f %.0f ', blockedUs, heldUnits) .. choice)
  end
end

-- `permit` is optional, and has its `units` and the instant at which it `ends`.
local function pushRetryStatus(status, instant, permit)
  Reply.push(status)
  Reply.push(instant)
  Reply.push(permit and permit.units or 0)
  Reply.push(permit and permit.ends - Call.now or 0)
end

-- In the next two, either permit may be nil.
local function endsSooner(permit, firstSoFar)
  return permit and (not firstSoFar or permit.ends < firstSoFar.ends)
end

local function firstToEnd(permit, firstSoFar)
  return endsSooner(permit, firstSoFar) and permit or firstSoFar
end

-- Looks for the permit on each key to which the recorded take gave it. Returns the one that ends first, and whether
-- any key has lost it.
local function findRecordedPermit(parts, recordedParts, permitId)
  local first, isLost = nil, false
  for index = 1, math.min(#parts, #recordedParts) do
    local position = parts[index].position
    local hadPermit = PartAnswer.hasFlag(recordedParts[index].flags, PartAnswer.HAS_PERMIT)
    if hadPermit and Policies.byKey[position].hasPermits then
      local permit = Permits.find(Keys.forChange(position), permitId)
      first = firstToEnd(permit, first)
      isLost = isLost or not permit
    end
  end
  return first, isLost
end

local function pushRecordedParts(recordedParts)
  for _, part in ipairs(recordedParts) do
    for offset = part.answerAt, part.nextAt - 1, Numbers.BYTES do
      local number = struct.unpack('<d', part.value, offset)
      Reply.push(number)
    end
  end
end

-- Repeats the verdict of a record with its recorded states.
local function repeatWholeAnswer(record, recordedParts, isAllowed, permit)
  pushRetryStatus(isAllowed and Reply.RECORDED_DONE or Reply.RECORDED_DENIAL, record.answeredAt, permit)
  pushRecordedParts(recordedParts)
end

-- Repeats only the verdict of a record. The current states of the keys take the place of the recorded ones.
local function repeatVerdict(parts, record, isAllowed, permit)
  if isAllowed then
    pushRetryStatus(Reply.DONE_BEFORE, record.answeredAt, permit)
  else
    pushRetryStatus(Reply.DENIED_BEFORE, record.ends)
  end

  if Records.isRefund(record) then
    Answers.pushStates(parts)
  else
    Answers.pushPeeks(parts)
  end
end

-- Answers a command from its record. Returns false if there is none.
-- `reference` is from Records.fromArguments(). `permitId` is optional.
function Answers.repeatRecorded(parts, reference, permitId)
  local record = Records.read(reference.position)
  if not record then
    return false
  end
  if record.request ~= reference.request then
    Reply.push(Reply.REUSED_ID)
    return true
  end

  local recordedParts = Records.readParts(record)
  local permit, isPermitLost = nil, false
  if permitId then
    permit, isPermitLost = findRecordedPermit(parts, recordedParts, permitId)
  end

  -- An allowed take turns into a denial once its units were given back, or its permit has ended.
  local isRevoked = record.status == Records.UNDONE or isPermitLost
  local isAllowed = not isRevoked and record.status ~= Records.DENIED

  -- The recorded states are of use only with the same verdict and the same limits.
  local hasSameLimits = record.hash == reference.hash
  if hasSameLimits and not isRevoked then
    repeatWholeAnswer(record, recordedParts, isAllowed, permit)
  else
    repeatVerdict(parts, record, isAllowed, permit)
  end
  return true
end

-- Denies a take that was cancelled before it arrived, see tombstones.lua.
function Answers.denyCancelled(parts)
  pushRetryStatus(Reply.DENIED_BEFORE, Call.now + CANCELLED_WAIT_US)
  Answers.pushPeeks(parts)
end

-- Answers a take whose permit a key holds already. Returns false if no key does.
function Answers.repeatHeld(parts, permitId)
  local first = nil
  for _, part in ipairs(parts) do
    if Policies.byKey[part.position].hasPermits then
      local permit = Permits.find(Keys.forChange(part.position), permitId)
      first = firstToEnd(permit, first)
    end
  end
  if not first then
    return false
  end

  pushRetryStatus(Reply.HELD_ALREADY, Call.now, first)
  Answers.pushStates(parts)
  return true
end

return Answers
