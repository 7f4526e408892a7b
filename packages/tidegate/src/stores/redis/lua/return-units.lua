-- Gives the units of an earlier take back to all limits of a key. Twin of algorithms/state/receipts.ts.
--
-- The take's receipt (receipts.lua) identifies its units by a `mark` for each limit: in a window, the start of that
-- window; in a token bucket, the instant at which they would return by themselves. Units that have returned already
-- are not given again. keys.lua describes the table of a key, whose ledger remembers its resets and refunds.

local CalendarWindow = require('calendar-window/arithmetic')
local Call = require('call')
local ClosePeriods = require('periods/close')
local KeyState = require('key-state')
local LateUnits = require('periods/late-units')
local Ledger = require('ledger')
local Numbers = require('numbers')
local PeriodRecord = require('periods/record')
local Refunds = require('refunds')
local SlidingLog = require('sliding-log/arithmetic')
local SlidingWindow = require('sliding-window/arithmetic')
local TokenBucket = require('token-bucket/arithmetic')

local ReturnUnits = {}

local NO_STORED_REFUNDS = ''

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
  return mark == newestMark and limit.unitUs > 0 and not (refunds and Refunds.hasPositions(refunds))
end

-- Gives units back to a token bucket while other receipts may be open. Example: A and then B take 1 s of refill each.
-- If A gives its units back, those of B return 1 s earlier, and the ledger must record that for B's receipt (see
-- refunds.lua). If B gives its units back, nothing changes for A. So most keys never record a refund.
local function giveToBucket(key, index, units, mark, takenAt)
  local limit, state = key.limits[index], key.states[index]
  local refunds = key.ledger.refunds and key.ledger.refunds[index]

  -- `fullAt` and `returnsAt` are instants. Marks are positions: instants plus the refunds so far.
  local fullAt = Numbers.later(state[TokenBucket.FULL_AT], Call.now)
  local newestMark = refunds and Refunds.positionOf(refunds, fullAt) or fullAt
  local returnsAt = returnInstantOf(mark, takenAt, refunds)
  local givenUs = limit.algorithm.give(limit, state, units, returnsAt)

  if givenUs > 0 and not areNewest(mark, newestMark, limit, refunds) then
    -- Units without a mark count as the newest, but an open receipt may cover some of those. So their refund is placed
    -- at their start instead of their end, where it applies to that receipt too.
    local hasMark = mark and mark ~= Numbers.NEVER
    key.ledger.refunds = key.ledger.refunds or Refunds.decode(key, NO_STORED_REFUNDS)
    Refunds.add(key.ledger.refunds[index], hasMark and mark or newestMark - givenUs, givenUs)
  end
end

-- Gives units back to a sliding limit by their time, unless they have expired. Twin of giveSpans() in
-- algorithms/spans.ts.
local function giveSpans(limit, state, spans)
  for at = 1, #spans, 2 do
    local units, since = spans[at], spans[at + 1] - limit.windowUs
    if spans[at + 1] > Call.now then
      local rest
      if limit.kind == 'sliding-log' then
        rest = SlidingLog.giveSince(limit, state, units, since)
      else
        rest = SlidingWindow.giveSince(limit, state, units, since)
      end
      limit.algorithm.give(limit, state, rest, Numbers.NEVER)
    end
  end
end

local function giveToCounts(key, units, receipt, isRollback)
  local ledger = key.ledger and Ledger.open(key)
  if ledger and receipt.takenAt <= ledger.resetAt then
    return false
  end

  for index = 1, #key.limits do
    local limit, state = key.limits[index], key.states[index]
    local given = receipt.lacking and units - receipt.lacking[index] or units
    local mark = receipt.marks and receipt.marks[index]
    local spans = receipt.spans and receipt.spans[index]

    limit.algorithm.advance(limit, state)
    if given > 0 and ledger and limit.isTokenBucket then
      giveToBucket(key, index, given, mark, receipt.takenAt)
    elseif given > 0 and spans and #spans > 0 then
      giveSpans(limit, state, spans)
    elseif given > 0 then
      limit.algorithm.give(limit, state, given, mark or receipt.takenAt, isRollback)
    end
  end
  KeyState.chargeInactive(key, -units)
  return true
end

-- Returns the units by limit, for LateUnits.bill(); nil if none can be of a closed period. A node's refund has
-- no instant, but a mark for each limit that keeps its periods.
local function listLateUnits(key, units, receipt)
  local lateByLimit, mayBeLate = {}, false
  for index, limit in ipairs(key.limits) do
    local at, given = receipt.takenAt, units
    if at == Numbers.NEVER and receipt.marks and receipt.marks[index] then
      at, given = receipt.marks[index], units - (receipt.lacking and receipt.lacking[index] or 0)
    end

    lateByLimit[index] = { { units = -given, at = at } }
    if limit.keptDays and at ~= Numbers.NEVER then
      local start = math.max(limit.start, CalendarWindow.startOf(key.states[index]))
      mayBeLate = mayBeLate or at < start or PeriodRecord.hasEndAfter(key, at)
    end
  end
  return mayBeLate and lateByLimit or nil
end

-- Gives back units of a receipt, see receipts.lua. Returns false if the key was reset after they were taken. They then
-- lower only a bill.
-- `isRollback` means that their request never ran, because another of its keys was denied. `isReset` means that they
-- stand for a reset in an outage.
function ReturnUnits.toKey(key, units, receipt, isRollback, isReset)
  local keepsPeriods = key.policy.keepsPeriods
  local late = keepsPeriods and not isReset and listLateUnits(key, units, receipt)
  local before = (late or keepsPeriods and isReset) and LateUnits.measureCounts(key)

  local isGiven = giveToCounts(key, units, receipt, isRollback)
  if late then
    KeyState.peek(key, 0) -- advances it to now
    LateUnits.bill(key, late, before)
  elseif before then
    ClosePeriods.forRefundedReset(key, before)
  end
  return isGiven
end

return ReturnUnits
