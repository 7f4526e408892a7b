-- The command that gives units back to a key: a refund, or the rollback of a take whose other keys were denied.

local Answers = require('answers')
local Call = require('call')
local Holds = require('holds')
local KeyState = require('key-state')
local Keys = require('keys')
local Numbers = require('numbers')
local Records = require('records')
local Reply = require('reply')

local Give = {}

-- Names the arguments of the command. The receipt identifies the units, see receipts.lua.
--   takenAt          the instant of their take; -1 for the units taken last
--   marks, lacking   the lists of the receipt, or false
--   undoneRecord     for a rollback: the position of the take's record, which then denies retries for `deniedUs`
--   hold             if a reservation holds the units: [the start of their period, its ttl]
--   ...              the record of this command, if it has an id
local function readGiveOptions(takenAt, marks, lacking, undoneRecord, deniedUs, hold, ...)
  local options = {
    receipt = { takenAt = takenAt < 0 and Numbers.NEVER or takenAt, marks = marks, lacking = lacking },
    undoneRecord = undoneRecord,
    deniedUs = deniedUs,
    record = Records.fromArguments(...),
  }
  if hold then
    local periodStart, ttlUs = unpack(hold)
    options.hold = { periodStart = periodStart, ends = takenAt + ttlUs, ttlUs = ttlUs }
  end
  return options
end

-- A retry of the take must not get its recorded answer any more, because its units are gone.
local function markUndone(position, deniedUs)
  local record = Records.read(position)
  if record then
    Records.setStatusAndEnd(position, Records.UNDONE, math.min(record.ends, Call.now + deniedUs))
  end
end

-- Gives back the cost of the only part. Under an id, that happens only once.
function Give.run(parts, ...)
  local options = readGiveOptions(...)
  local record, units = options.record, parts[1].cost

  if options.undoneRecord then
    markUndone(options.undoneRecord, options.deniedUs)
  end
  if record and Answers.repeatRecorded(parts, record) then
    return
  end

  local key = Keys.forChange(parts[1].position)
  local isRollback = options.undoneRecord ~= false
  local isGiven = KeyState.giveBack(key, units, options.receipt, isRollback)
  if isGiven and options.hold then
    Holds.changeKey(key, options.hold, -units)
  end

  Reply.push(isGiven and Reply.DONE or Reply.DENIED)
  local answerAt = Reply.length + 1
  Answers.pushStates(parts)

  if record then
    local recordedPart = Records.encodePart(key.name, key.policy.rules, 0, answerAt)
    Records.write(record, isGiven and Records.ALLOWED or Records.DENIED, recordedPart)
  end
end

return Give
