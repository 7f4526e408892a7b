-- Decides whether a denial may start a block. Twin of memory/certain-excess.ts.
--
-- A denial that rests on a guess must not, because the caller may be within its limit. There are two such guesses: the
-- estimates that open reservations hold, and the weighted count of a sliding window. But a flood must still be blocked,
-- and these guesses may deny all of it. So such denials are added to a tally, and the excess is certain once the tally
-- alone is above the limit. A tally is an entry in the key's ledger (ledger.lua):
--
--   start of its window | total | 0 | end | its name

local Call = require('call')
local Holds = require('holds')
local Ledger = require('ledger')
local TokenBucket = require('token-bucket/arithmetic')
local WindowCount = require('window-count')

local CertainExcess = {}

local now = Call.now
local ENTRY_FORMAT, ENTRY_BYTES, HOLD_NAME = Ledger.ENTRY_FORMAT, Ledger.ENTRY_BYTES, Ledger.HOLD_NAME

-- An entry has eight characters for its name, so a shorter one is padded with spaces.
local NAME_FORMAT = '%-8s'

-- Each limit has a tally for each kind of guess, such as "held0". Limits count from 0 there, as in the twin.
local function tallyName(kind, limitIndex)
  return kind .. (limitIndex - 1)
end

-- Raises the tally `doubt.name` to `doubt.minTotal`, adds `doubt.amount`, and returns the total. A tally starts anew in
-- each window of `doubt.windowUs` on the clock.
local function addToTally(key, doubt)
  local ledger = Ledger.open(key)
  local ownName = string.format(NAME_FORMAT, doubt.name)
  local ownStart = now - now % doubt.windowUs
  local ownEnd = ownStart + doubt.windowUs

  local ownTotal, kept = doubt.minTotal, ''
  for offset = 1, #ledger.entries, ENTRY_BYTES do
    local start, total, _, ends, name = struct.unpack(ENTRY_FORMAT, ledger.entries, offset)
    if name == ownName then
      if start == ownStart and ends == ownEnd then
        ownTotal = math.max(ownTotal, total)
      end
    elseif name == HOLD_NAME or ends > now then
      kept = kept .. string.sub(ledger.entries, offset, offset + ENTRY_BYTES - 1)
    end
  end

  ownTotal = ownTotal + doubt.amount
  ledger.entries = kept .. struct.pack(ENTRY_FORMAT, ownStart, ownTotal, 0, ownEnd, ownName)
  ledger.ends = math.max(ledger.ends, ownEnd)
  return ownTotal
end

-- If the denial by a limit rests on a guess, returns a doubt, which tells addToTally() how to count it; otherwise nil.
local function findDoubt(key, index, cost)
  local limit, state = key.limits[index], key.states[index]

  -- The permits in use and the slots of a queue are no estimates.
  if limit.kind == 'concurrency' or TokenBucket.isLeaky(limit) then
    return nil
  end

  local held = Holds.heldUnits(key, limit.algorithm.hasPeriods and state[WindowCount.START])
  if held > 0 and limit.algorithm.consumed(limit, state) - held + cost <= limit.capacity then
    -- The denied cost may be an estimate too, so this tally counts requests.
    return { name = tallyName('held', index), windowUs = Holds.RETRY_US, minTotal = 0, amount = 1 }
  end

  if limit.kind ~= 'sliding-window' then
    return nil
  end
  local spent = math.max(state[WindowCount.COUNT] - held, 0)
  if spent + cost > limit.capacity then
    return nil
  end

  -- This tally counts the units that the caller has asked for. The spent ones are only its floor: an allowed request
  -- may be the retry of a denied one, and must not count twice.
  return { name = tallyName('sent', index), windowUs = limit.windowUs, minTotal = spent, amount = cost }
end

-- Tallies a denied cost, and returns whether it has certainly exceeded a limit. `waits` has the waits above 0 by limit.
function CertainExcess.recordDenial(key, cost, waits)
  local isCertain = false
  for index, limit in ipairs(key.limits) do
    if waits[index] and not limit.isSoft then
      local doubt = findDoubt(key, index, cost)
      local total = doubt and addToTally(key, doubt)
      if not doubt or total > limit.capacity then
        isCertain = true
      end
    end
  end
  return isCertain
end

return CertainExcess
