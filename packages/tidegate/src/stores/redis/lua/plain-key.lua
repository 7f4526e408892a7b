-- Decides one key in the first stage of the script, straight from its stored string. Twin of algorithms/decide.ts.
--
-- It handles a key that is new, or was last written under the same plain limits (buckets and windows):
--
--   header of the policy | state of each limit, as 2, 3 or 6 doubles | optionally a ledger, see ledger.lua
--
-- The linker inlines these functions and turns their tables into variables, so neither costs time. math.max() would.

local CalendarWindow = require('calendar-window/arithmetic')
local Call = require('call')
local FixedWindow = require('fixed-window/arithmetic')
local Ledger = require('ledger')
local Numbers = require('numbers')
local Policies = require('policies')
local Reply = require('reply')
local SlidingWindow = require('sliding-window/arithmetic')
local TokenBucket = require('token-bucket/arithmetic')
local WindowCount = require('window-count')

local PlainKey = {}

local now = Call.now
local isInRange = Numbers.isInRange

-- A state has no loops over its numbers, because only a table with fixed indexes becomes variables.
local function isValid(state, width)
  return (isInRange(state[1]) and isInRange(state[2]))
    and (width < 3 or isInRange(state[3]))
    and (width < 6 or isInRange(state[4]) and isInRange(state[5]) and isInRange(state[6]))
end

-- Reads the next `width` numbers of the old value into `state`. Gives up the result if they are malformed.
local function readState(result, oldValue, state, width)
  if Numbers.fitIn(oldValue, result.offset, width) then
    state[1], state[2], state[3], state[4], state[5], state[6] =
      struct.unpack('<' .. string.rep('d', width), oldValue, result.offset)
    result.offset = result.offset + Numbers.BYTES * width
    if isValid(state, width) then
      return
    end
  end
  result.value = nil
end

-- Appends a state to the new value. Each struct.pack() copies and hashes the whole value, so a state of two numbers
-- waits in `pending` for the next one. That saves 2,000 instructions.
local function writeState(result, pending, state, width, isLast)
  local format = string.rep('d', width)
  if pending.first then
    result.value = struct.pack('<c0dd' .. format, result.value, pending.first, pending.second, unpack(state, 1, width))
    pending.first = nil
  elseif width == 2 and not isLast then
    pending.first, pending.second = state[1], state[2]
  else
    result.value = struct.pack('<c0' .. format, result.value, unpack(state, 1, width))
  end
end

-- Appends a state to the reply. plain-checks.lua describes the short form, which checks use.
local function replyWithState(limit, state, width, isShort)
  Reply.push(isShort and 2 * (state[1] - now) or state[1])
  if isShort and TokenBucket.hasNoFractions(limit) then
    return
  end

  Reply.push(state[2])
  if width == 3 then
    Reply.push(state[3])
  elseif width == 6 and isShort and CalendarWindow.endsWithZeros(state) then
    Reply.push(-state[3])
  elseif width == 6 then
    Reply.push(state[3])
    Reply.push(state[4])
    Reply.push(state[5])
    Reply.push(state[6])
  end
end

-- Copies the ledger of the old value to the new one. It keeps the key alive until its own end.
local function keepLedger(result, oldValue)
  local ledgerEnd = Ledger.readEnd(oldValue, result.offset)
  if not (ledgerEnd and isInRange(ledgerEnd)) then
    result.value = nil
    return
  end

  result.value = result.value .. string.sub(oldValue, result.offset)
  result.mayHaveHolds = ledgerEnd > now and Ledger.hasBody(oldValue, result.offset)
  if ledgerEnd > result.oldEnd then
    result.oldEnd = ledgerEnd
  end
  if ledgerEnd > result.newEnd then
    result.newEnd = ledgerEnd
  end
end

-- Decides all limits of a key, and appends their states to the reply. It writes nothing to Redis.
--   mode.isTaking   take the cost from each limit that allows it, even if another one denies
--   mode.isCheck    reply in the short form
--   mode.isHeld     the units belong to a reservation, which needs `periodStart`
function PlainKey.decide(policyAt, oldValue, cost, mode)
  local header = Policies.headerOf(policyAt)
  local result = {
    value = header, -- the new value; nil if only the second stage can read the old one
    isAllowed = true,
    oldEnd = 0, -- from this instant on, the old value is as good as none
    newEnd = now, -- the same for the new value
    offset = #header + 1, -- the next byte of the old value; in the end, the first of its ledger
    mayHaveHolds = false, -- whether reservations may hold units of the key
    periodStart = 0, -- the start of the newest fixed or calendar window
  }

  -- A key with a block, another choice or other limits has another header.
  if oldValue and string.find(oldValue, header, 1, true) ~= 1 then
    result.value = nil
  end

  local pending = { first = nil, second = nil }
  local limitAt, lastItemAt = Policies.firstLimitAt(policyAt), Policies.firstChecksAt(policyAt) - 1
  while result.value do
    -- The linker repeats the rest of this loop for each algorithm. The most frequent one comes first.
    local algorithm, limit = plainLimit(Call.policies, limitAt, {
      tb = TokenBucket.define,
      lb = TokenBucket.define,
      sw = SlidingWindow.define,
      fw = FixedWindow.define,
      cw = CalendarWindow.define,
    })

    -- Read the state. That of a new key is all zeros.
    local state = { 0, 0, 0, 0, 0, 0 }
    if oldValue then
      readState(result, oldValue, state, algorithm.width)
      if not result.value then
        break
      end
      local oldEnd = algorithm.unusedFrom(limit, state)
      if oldEnd > result.oldEnd then
        result.oldEnd = oldEnd
      end
    end

    -- Decide.
    algorithm.advance(limit, state)
    local waitUs = algorithm.wait(limit, state, cost)
    if waitUs > 0 then
      result.isAllowed = false
    elseif mode.isTaking then
      algorithm.take(limit, state, cost)
    end

    -- Report the new state.
    local newEnd = algorithm.unusedFrom(limit, state)
    if newEnd > result.newEnd then
      result.newEnd = newEnd
    end
    if algorithm.hasPeriods and mode.isHeld and state[WindowCount.START] > result.periodStart then
      result.periodStart = state[WindowCount.START]
    end
    replyWithState(limit, state, algorithm.width, mode.isCheck)

    -- A limit has several items, so a single one that is left is the policy's "watch".
    limitAt = limitAt + (1 + algorithm.arity)
    local isLast = limitAt >= lastItemAt
    writeState(result, pending, state, algorithm.width, isLast)
    if isLast then
      break
    end
  end

  if oldValue and #oldValue >= result.offset and result.value then
    keepLedger(result, oldValue)
  end
  return result
end

return PlainKey
