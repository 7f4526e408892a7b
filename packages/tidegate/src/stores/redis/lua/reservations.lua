-- The commands that settle and extend a reservation. HeldCommand in ports/store.ts is their contract, and
-- memory/memory-reservations.ts their twin.
--
-- A reservation is a take of estimated costs. It leaves a record with its answer (records.lua), a hold on each key
-- (holds.lua), and a permit on each key with a concurrency limit (permits.lua). One of only permits has no record.

local Answers = require('answers')
local Call = require('call')
local Holds = require('holds')
local KeyState = require('key-state')
local Keys = require('keys')
local Ledger = require('ledger')
local Numbers = require('numbers')
local PartAnswer = require('part-answer')
local Permits = require('permits')
local Policies = require('policies')
local Receipts = require('receipts')
local Records = require('records')
local Reply = require('reply')

local Reservations = {}

-- What an extension finds in a record. It is lost if it was settled, or if one of its permits has ended.
local NOTHING_RESERVED, EXTENDED, LOST = 0, 1, 2

local function indexByKeyName(parts)
  local byName = {}
  for _, part in ipairs(parts) do
    byName[KEYS[part.position]] = part
  end
  return byName
end

-- Returns the part of this command that has a given key, if any. Most commands have the parts of their take in the same
-- order, so it is usually the one at `likelyIndex`.
local function findPart(parts, keyName, likelyIndex)
  local likely = parts[likelyIndex]
  if likely and KEYS[likely.position] == keyName then
    return likely
  end
  parts.byKeyName = parts.byKeyName or indexByKeyName(parts)
  return parts.byKeyName[keyName]
end

local function wasTaken(recorded)
  return PartAnswer.hasFlag(recorded.flags, PartAnswer.TAKEN)
end

-- Removes the units of a recorded part from their hold. Returns the start of their period; nil if they were not held.
local function endHold(record, recorded, part)
  if not PartAnswer.hasFlag(recorded.flags, PartAnswer.HAS_HOLD) then
    return nil
  end

  -- A reset has removed all earlier holds already.
  local key = Keys.forChange(part.position)
  if record.answeredAt <= (key.ledger and key.ledger.resetAt or 0) then
    return nil
  end

  -- The start of the period is the last number of the recorded answer.
  local periodStart = struct.unpack('<d', recorded.value, recorded.nextAt - Numbers.BYTES)
  Holds.changeKey(key, { periodStart = periodStart, ends = record.ends, ttlUs = record.ttlUs }, -recorded.cost)
  return periodStart
end

-- Replaces the estimate of a recorded part by the true cost. If the command's part has none, the estimate stays.
local function correctEstimate(record, recorded, part)
  local estimate, trueCost = recorded.cost, part.cost
  if not trueCost or trueCost == estimate then
    return
  end

  local key = Keys.forChange(part.position)
  if trueCost > estimate then
    KeyState.charge(key, trueCost - estimate)
    return
  end

  local receipt = Receipts.read(recorded, key.policy, record.answeredAt)
  if receipt then
    KeyState.giveBack(key, estimate - trueCost, receipt)
  end
end

-- Settles the record at a position in KEYS, unless it is settled already. Returns false if it has reserved nothing.
local function settleRecord(position, parts)
  local record = Records.read(position)
  if not record or record.status == Records.UNDONE then
    return false
  end
  local isOpen, hasReserved = record.status == Records.ALLOWED, false

  -- The recorded parts are read one by one, for speed: the linker then needs no tables for them.
  local index, offset = 1, record.partsAt
  while offset <= #record.value do
    local recorded = Records.readPart(record.value, offset)
    if wasTaken(recorded) then
      hasReserved = true
      local part = findPart(parts, recorded.keyName, index)
      if part and isOpen then
        endHold(record, recorded, part)
        correctEstimate(record, recorded, part)
      end
    end
    index, offset = index + 1, recorded.nextAt
  end

  if hasReserved and isOpen then
    Records.setStatus(position, Records.SETTLED)
  end
  return hasReserved
end

-- Ends a reservation. The costs of the parts are the true ones. It is done if it finds a record or releases a permit.
function Reservations.settle(parts, permitId)
  local isDone = false

  for index = 1, #parts do
    local position = parts[index].recordPosition
    if position then
      local isFound = settleRecord(position, parts)
      isDone = isDone or isFound
    end
  end

  for index = 1, #parts do
    local isReleased = Permits.release(parts[index].position, permitId)
    isDone = isDone or isReleased
  end

  Reply.push(isDone and Reply.DONE or Reply.DENIED)
  Answers.pushStates(parts)
end

-- Moves the hold of a recorded part to the new end of its record, and keeps its receipt usable until then.
local function extendPart(record, recorded, part)
  local position, ttlUs = part.position, record.ttlUs

  local periodStart = endHold(record, recorded, part)
  if periodStart then
    local hold = { periodStart = periodStart, ends = Call.now + ttlUs, ttlUs = ttlUs }
    Holds.changeKey(Keys.forChange(position), hold, recorded.cost)
  end

  if Policies.byKey[position].hasTokenBucket then
    Ledger.keepRefunds(Keys.forChange(position), ttlUs)
  end
end

local function hasLostPermit(recorded, part, holdsPermit)
  return PartAnswer.hasFlag(recorded.flags, PartAnswer.HAS_PERMIT)
    and Policies.byKey[part.position].hasPermits
    and not holdsPermit[part]
end

-- Restarts the ttl of the record at a position in KEYS. Returns NOTHING_RESERVED, EXTENDED or LOST.
-- `holdsPermit` tells, by part, whether its key still holds the reservation's permit.
local function extendRecord(position, parts, holdsPermit)
  local record = Records.read(position)
  if not record or record.status == Records.UNDONE then
    return NOTHING_RESERVED
  end

  local recordedParts = Records.readParts(record)
  local hasReserved, isLost = false, false
  for index, recorded in ipairs(recordedParts) do
    if wasTaken(recorded) then
      hasReserved = true
      local part = findPart(parts, recorded.keyName, index)
      if part and record.status == Records.ALLOWED then
        extendPart(record, recorded, part)
        isLost = isLost or hasLostPermit(recorded, part, holdsPermit)
      end
    end
  end

  if not hasReserved then
    return NOTHING_RESERVED
  elseif record.status == Records.SETTLED then
    return LOST
  end
  Records.setStatusAndEnd(position, Records.ALLOWED, Call.now + record.ttlUs)
  return isLost and LOST or EXTENDED
end

-- Like extendRecord(), for all records of a reservation. If one is lost, the whole reservation is.
local function extendRecords(parts, holdsPermit)
  local outcome = NOTHING_RESERVED
  for _, part in ipairs(parts) do
    if part.recordPosition then
      local found = extendRecord(part.recordPosition, parts, holdsPermit)
      if outcome == NOTHING_RESERVED or found == LOST then
        outcome = found
      end
    end
  end
  return outcome
end

-- Whether there is a permit at all, and one for each cost above 0.
local function hasAllPermits(parts, holdsPermit)
  local hasAny, lacksAny = false, false
  for _, part in ipairs(parts) do
    hasAny = hasAny or holdsPermit[part]
    lacksAny = lacksAny or part.cost > 0 and not holdsPermit[part]
  end
  return hasAny and not lacksAny
end

-- Restarts the ttl of a reservation's permits and records. If all its limits are concurrency limits (`hasOnlyPermits`),
-- it needs no record, and its permits alone decide whether it is still open.
function Reservations.extend(parts, permitId, hasOnlyPermits)
  local holdsPermit = {}
  for _, part in ipairs(parts) do
    holdsPermit[part] = Permits.extend(part.position, permitId)
  end

  local outcome = extendRecords(parts, holdsPermit)
  local holdsAllPermits = hasAllPermits(parts, holdsPermit)
  local isDone = outcome == EXTENDED or outcome == NOTHING_RESERVED and hasOnlyPermits and holdsAllPermits
  Reply.push(isDone and Reply.DONE or Reply.DENIED)
  Answers.pushStates(parts)
end

return Reservations
