-- Receipts identify the units of a take, so that exactly these can be given back. A receipt has these fields:
--
--   takenAt   the instant of the take; NEVER stands for the units taken last
--   marks     optional, by limit: a number of its state right after the take, such as the start of its window
--   lacking   optional, by limit: how many units less than the cost it gave, as a soft bucket may
--
-- This file reads them from the record of a reservation. Twin of algorithms/state/carry-receipt.ts.

local CalendarWindow = require('calendar-window/arithmetic')
local Counts = require('counts')
local Numbers = require('numbers')
local PartAnswer = require('part-answer')
local Rules = require('rules')
local SameLimit = require('same-limit')

local Receipts = {}

-- Returns the mark for a changed limit. If units now return at another pace, the old mark says nothing, and they count
-- as the units taken last.
local function carryMark(oldLimit, mark, limit)
  if not SameLimit.hasSamePace(oldLimit, limit) then
    return Numbers.NEVER
  end
  local hasMoved = limit.kind == 'calendar-window' and oldLimit.rule ~= limit.rule
  return hasMoved and CalendarWindow.markAsMoved(mark) or mark
end

-- Like PartAnswer.readMarks(), for a take under other limits. Only a limit that has kept its count gets units back.
local function carryReceipt(recordedPart, policy)
  local oldCounts = Counts.emptyOf(recordedPart.rules)
  if not oldCounts then
    return nil
  end

  local oldLimits, oldWidth = {}, 0
  for index, count in ipairs(oldCounts) do
    oldLimits[index], oldWidth = count.limit, oldWidth + count.limit.algorithm.width
  end
  local oldMarks, oldLacking = PartAnswer.readMarks(recordedPart, oldLimits, oldWidth)

  Rules.nameLimits(policy)
  local kept = SameLimit.keptCounts(oldCounts, policy.limits)
  local marks, lacking = {}, {}
  for index, limit in ipairs(policy.limits) do
    local count = kept[index]
    if count then
      marks[index] = carryMark(count.limit, oldMarks[count.index], limit)
      lacking[index] = oldLacking and oldLacking[count.index] or 0
    else
      -- This limit never gave the units, so it lacks them all, and its mark is not read.
      marks[index], lacking[index] = 0, recordedPart.cost
    end
  end
  return marks, lacking
end

local function findMarks(recordedPart, policy)
  if recordedPart.rules ~= policy.rules then
    local marks, lacking = carryReceipt(recordedPart, policy)
    return marks, lacking
  end
  local marks, lacking = PartAnswer.readMarks(recordedPart, policy.limits, policy.width)
  return marks, lacking
end

-- Returns the receipt of a recorded part, for the limits that its key has now; nil if its rules are malformed.
function Receipts.read(recordedPart, policy, takenAt)
  local marks, lacking = findMarks(recordedPart, policy)
  if not marks then
    return nil
  end
  return { takenAt = takenAt, marks = marks, lacking = lacking }
end

return Receipts
