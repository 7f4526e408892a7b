-- A shortcut for the usual checks: their key has one limit, a sliding window, and still has room after all of them. Its
-- answers, values and expiries equal those of plain-checks.lua, which gets all other checks. Examples are a denial, a
-- peek, a key with a block or a ledger, and a clock that has stepped back.
--
--   value   header | three zeros | older spans | summary          see sliding-window/stored-spans.lua
--
-- Lua hashes every byte of each string that it creates, so rebuilding a value takes longer than deciding. The shortcut
-- therefore reads the older spans in place, takes all checks of a key at once, and mostly overwrites only the summary.
-- For a busy key, that saves Redis a sixth of its instructions for a lone check, and a third if 16 keys share a call.

local Call = require('call')
local Expiry = require('expiry')
local KeySpans = require('sliding-window/key-spans')
local Numbers = require('numbers')
local Policies = require('policies')
local Reply = require('reply')
local SlidingWindow = require('sliding-window/arithmetic')
local StoredSpans = require('sliding-window/stored-spans')
local WindowSpan = require('sliding-window/window-span')

local UsualChecks = {}

local now = Call.now

-- The three unused numbers of a state, as doubles.
local ZEROS = '\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0'

-- The size of a policy that has only a sliding window: the size itself, the header, "sw", the limit and the window.
local POLICY_SIZE = 5

-- The first and the last number in the answer to an allowed check, see plain-checks.lua.
local TAKEN_NOW, NO_WAIT = 1, 0

-- The current policy. `head` is the start of its values, or false if the shortcut does not apply to it.
local head, capacity, windowUs

-- The last offset of a summary, and its text. The busy keys of a call mostly have values of the same length.
local lastOffset, lastOffsetText

-- Call this before the keys of each policy.
function UsualChecks.usePolicy(policyAt)
  local items, limitAt = Call.policies, Policies.firstLimitAt(policyAt)
  head = items[limitAt] == 'sw' and items[policyAt] == POLICY_SIZE and Policies.headerOf(policyAt) .. ZEROS
  if head then
    capacity, windowUs = items[limitAt + 1], items[limitAt + 2]
  end
end

-- Returns the sum of the costs. It is infinite if one of them takes nothing, as a peek does.
local function sumCosts(firstCost, costList)
  local sum = firstCost > 0 and firstCost or Numbers.NEVER
  if costList then
    for index = 2, #costList do
      local cost = costList[index]
      sum = cost > 0 and sum + cost or Numbers.NEVER
    end
  end
  return sum
end

-- The total includes units that have expired since the last write, so a key near its limit is left to the general code.
-- So is the check that takes the last unit, because its answer needs the exact time of the oldest.
local function hasRoom(total, units)
  return total + units < capacity
end

-- Reads a stored value into `state`, except for its older spans. Returns false if the key is unusual, or has no room.
local function readValue(state, stored, units)
  state.olderAt, state.summaryAt = #head + 1, #stored - (StoredSpans.SUMMARY_BYTES - 1)
  if state.summaryAt < state.olderAt then
    return false
  end

  -- The room comes first, so that a denial loses little time here.
  local total = StoredSpans.readTotal(stored, state.summaryAt)
  if not hasRoom(total, units) then
    return false
  end

  -- A key with wide spans can return to narrow ones between two checks, so its checks cannot be taken at once.
  local before = StoredSpans.readSummary(state, stored, #stored)
  return before == #head and KeySpans.isNarrow(state) and state.last < now and string.find(stored, head, 1, true) == 1
end

-- Like the algorithm's advance(), but it leaves the expired spans in `stored`, and moves `state.olderAt` past them.
local function skipExpired(limit, state, stored)
  if SlidingWindow.hasExpired(limit, state) then
    KeySpans.clear(state)
    state.olderAt = state.summaryAt
    return
  end

  local oldest = { first = nil, last = nil, units = nil, steps = nil }
  while true do
    if state.olderAt == state.summaryAt then
      oldest.first, oldest.last, oldest.units, oldest.steps = state.first, state.last, state.units, state.steps
      break
    end
    KeySpans.decode(state, stored, state.olderAt, oldest)
    if not SlidingWindow.hasExpired(limit, oldest) then
      break
    end
    state.total, state.olderAt = state.total - oldest.units, state.olderAt + state.spanBytes
  end
  SlidingWindow.setOldest(limit, state, oldest)
end

-- Appends an answer for each check of a key that had `used` units before them.
local function pushAnswers(used, oldestAt, firstCost, costList)
  used = used + firstCost
  Reply.pushFour(TAKEN_NOW, used, oldestAt, NO_WAIT)
  if costList then
    for index = 2, #costList do
      used = used + costList[index]
      Reply.pushFour(TAKEN_NOW, used, oldestAt, NO_WAIT)
    end
  end
end

local function overwriteSummary(key, offset, summary)
  if offset ~= lastOffset then
    lastOffset, lastOffsetText = offset, string.format('%d', offset)
  end
  redis.call('SETRANGE', key, lastOffsetText, summary)
end

-- Takes `units` now, as the checks would one by one, and writes the value.
local function takeAndWrite(limit, state, position, units, costList)
  local olderBytes = state.summaryAt - state.olderAt
  local joins = SlidingWindow.isShort(limit, now - state.first)
    and state.units > 0
    and not SlidingWindow.isClosed(limit, state, state.total, olderBytes / state.spanBytes + 1)

  local isInPlace = joins and state.olderAt == #head + 1
  if not isInPlace then
    if olderBytes > 0 then
      state.older = string.sub(Call.values[position], state.olderAt, state.summaryAt - 1)
    end
    if not joins then
      KeySpans.closeNewest(state)
      state.first = now
    end
    olderBytes = #state.older
  end

  -- The last check sets the steps by its cost, unless it has started the span.
  local stepCost = costList and costList[#costList] or joins and units or 1
  state.total, state.last, state.units = state.total + units, now, state.units + units
  local steps = WindowSpan.countSteps(state.units, stepCost)
  state.steps = steps

  local summary = StoredSpans.encodeSummary(state, olderBytes)
  if isInPlace then
    overwriteSummary(KEYS[position], state.summaryAt - 1, summary)
  else
    redis.call('SET', KEYS[position], head .. state.older .. summary, 'KEEPTTL')
  end
end

-- Runs the checks of one key. Returns false, and changes nothing, if they need the general code.
function UsualChecks.tryRun(position, firstCost, costList)
  if not head then
    return false
  end

  local limit = { capacity = capacity, windowUs = windowUs }
  local stored, oldEnd = Call.values[position], 0
  local units = sumCosts(firstCost, costList)

  -- The older spans that still count are the bytes of `stored` from `olderAt` up to `summaryAt`.
  -- A state has both numbered and named fields. One constructor makes room for all, so the table need not grow.
  -- selene: allow(mixed_table)
  local state = { 0, 0, 0, expired = 0, oldestAt = now, olderAt = 0, summaryAt = 0 }
  KeySpans.clear(state)
  if stored then
    local isUsual = readValue(state, stored, units)
    if not isUsual then
      return false
    end
    oldEnd = SlidingWindow.unusedFrom(limit, state)
    skipExpired(limit, state, stored)
  elseif not hasRoom(0, units) then
    return false
  end

  pushAnswers(state.total - state.expired, state.oldestAt, firstCost, costList)
  takeAndWrite(limit, state, position, units, costList)
  Expiry.update(KEYS[position], now + windowUs, oldEnd)
  return true
end

return UsualChecks
