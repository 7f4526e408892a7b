-- Runs takes and reservations in the first stage of the script, as long as they are allowed. For a reservation, that
-- saves 110,000 of 260,000 instructions. take.lua runs all other takes, with the same results.
--
-- A take has one or more parts, each a key with a cost, and takes all of them or none. The client gives it the letter
-- "T" if all its limits are plain and all its costs are above 0. It then has either no arguments, or those of a
-- reservation: a take whose units are held until it is settled, and whose answer is kept in a record.

local Call = require('call')
local CommandList = require('command-list')
local Expiry = require('expiry')
local Holds = require('holds')
local Ledger = require('ledger')
local PartAnswer = require('part-answer')
local PlainKey = require('plain-key')
local Policies = require('policies')
local Records = require('records')
local Reply = require('reply')

local PlainTakes = {}

local list, values = Call.list, Call.values

local LETTER = 'T'

-- Offsets in the arguments of a reservation. take.lua describes them all.
local RECORD_POSITION, RECORD_TTL_US, RECORD_REQUEST, RECORD_HASH = 3, 4, 5, 6

-- The writes wait in a flat list until all parts are allowed. It has three slots for each part, as the command has.
local NEW_VALUE, NEW_END, OLD_END = 1, 2, 3

-- Adds a hold of `cost` units to the ledger of a result's value. Gives up the result if that takes the second stage.
local function addHold(result, oldValue, cost, ttlUs)
  local ledgerEnd, resetAt, oldEntries = Ledger.readWithoutRefunds(oldValue, result.offset)
  if not ledgerEnd then
    result.value = nil
    return
  end

  local hold = { periodStart = result.periodStart, ends = Call.now + ttlUs, ttlUs = ttlUs }
  local entries, isAdded = Holds.change(oldEntries, hold, cost)
  if hold.ends > ledgerEnd then
    ledgerEnd = hold.ends
  end
  if ledgerEnd > result.newEnd then
    result.newEnd = ledgerEnd
  end

  local states = oldValue and string.sub(result.value, 1, result.offset - 1) or result.value
  local ledgerHead = Ledger.encodeHead(ledgerEnd, resetAt, entries)
  result.value = isAdded and states .. ledgerHead .. entries
end

local function writeParts(partsAt, argumentsAt, writes)
  for partAt = partsAt, argumentsAt - 1, CommandList.PART_SIZE do
    local position, slot = CommandList.positionOf(partAt), partAt - partsAt
    local value = writes[slot + NEW_VALUE]
    Expiry.write(KEYS[position], value, writes[slot + NEW_END], writes[slot + OLD_END], values[position])
    values[position] = value
  end
end

-- Takes all parts of a command; with a `recordPosition`, it reserves them. Returns false, and changes nothing, if a
-- part is denied or needs the second stage.
local function takeParts(partsAt, argumentsAt, policyAtByKey, recordPosition)
  local replyLength, isTaken = Reply.length, true
  local ttlUs = recordPosition and list[argumentsAt + RECORD_TTL_US]
  local writes = { nil, nil, nil, nil, nil, nil } -- room for two parts
  local recordedParts = ''

  Reply.push(Reply.DONE)
  for partAt = partsAt, argumentsAt - 1, CommandList.PART_SIZE do
    local position, cost = CommandList.positionOf(partAt), CommandList.costOf(partAt)
    local policyAt, oldValue = policyAtByKey[position], values[position]

    Reply.push(recordPosition and PartAnswer.TAKEN + PartAnswer.HAS_HOLD or PartAnswer.TAKEN)
    local answerAt = Reply.length
    local mode = { isCheck = false, isTaking = true, isHeld = recordPosition }
    local result = PlainKey.decide(policyAt, oldValue, cost, mode)
    if recordPosition and result.value and result.isAllowed then
      addHold(result, oldValue, cost, ttlUs)
    end
    if not (result.value and result.isAllowed) then
      isTaken = false
      break
    end

    if recordPosition then
      Reply.push(result.periodStart)
      local rules = Policies.splitHeader(Policies.headerOf(policyAt))
      local recordedPart = Records.encodePart(KEYS[position], rules, cost, answerAt)
      recordedParts = recordedParts .. recordedPart
    end

    local slot = partAt - partsAt
    writes[slot + NEW_VALUE] = result.value
    writes[slot + NEW_END] = result.newEnd
    writes[slot + OLD_END] = result.oldEnd
  end

  if isTaken then
    writeParts(partsAt, argumentsAt, writes)
    if recordPosition then
      local request, hash = list[argumentsAt + RECORD_REQUEST], list[argumentsAt + RECORD_HASH]
      local record = { position = recordPosition, ttlUs = ttlUs, request = request, hash = hash }
      Records.write(record, Records.ALLOWED, recordedParts)
    end
  else
    Reply.length = replyLength
  end
  return isTaken
end

-- Whether the list of commands begins with a take for this stage.
function PlainTakes.areFirst()
  return list and list[Call.FIRST_COMMAND] == LETTER
end

-- Runs the takes at the head of the list. Returns the index of the first command that has not run.
-- `policyAtByKey` has the index of each key's policy. Without it, nothing runs.
function PlainTakes.run(policyAtByKey)
  local commandAt = Call.FIRST_COMMAND

  while policyAtByKey and list[commandAt] == LETTER do
    local argumentsAt, argumentCount = CommandList.argumentsAt(commandAt), CommandList.argumentCount(commandAt)
    local recordPosition = argumentCount > 0 and list[argumentsAt + RECORD_POSITION]
    local isRetry = recordPosition and values[recordPosition]
    if isRetry then
      break
    end

    local isTaken = takeParts(CommandList.firstPartAt(commandAt), argumentsAt, policyAtByKey, recordPosition)
    if not isTaken then
      break
    end
    commandAt = argumentsAt + argumentCount
  end
  return commandAt
end

return PlainTakes
