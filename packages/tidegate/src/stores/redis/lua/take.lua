-- Takes the costs of several parts, all or nothing. Twin of memory/memory-take.ts.
--
-- A part has three slots in the list, from `i` on: the position of its key in KEYS, its cost, and whether it is in
-- shadow mode. `first` and `last` are the `i` of the first and the last part.

-- stylua: ignore
local list, values, states, filled, push, peekAll, takePart, denyPart, repeatAnswer, answerHeld, isBehind,
  recordWaiter, partText, writeRecord, HELD_RETRY_US = ...

-- Longest life of the record of a denial, in microseconds. Twin of decision.ts, which says why.
local DENIAL_US = 10000000

-- Names the arguments of the command "t" in main.lua. Each may be missing.
local function readTakeOptions(args)
  if not args[1] then
    return args
  end
  return {
    permit = args[1] ~= '' and args[1],
    isNewPermit = args[2],
    receiptUs = args[3],
    record = args[4] and { number = args[4], ttlUs = args[5], request = args[6], hash = args[7] },
    isReservation = args[8],
    waiter = args[9],
  }
end

-- Answers a take that has run before, by its record or by its permit. Returns whether it has.
local function answerRetry(first, last, options)
  local record, permit = options.record, options.permit
  local hasRecord = record and values[record.number]
  if hasRecord and repeatAnswer(record.number, first, last, permit or '', record.request, record.hash) then
    return true
  end
  return permit and not options.isNewPermit and answerHeld(first, last, permit)
end

-- Returns the results of peekAll(), unless the take is a retry.
local function take(first, last, ...)
  local options = readTakeOptions({ ... })
  if answerRetry(first, last, options) then
    return
  end
  local record, waiter = options.record, options.waiter
  local longest, delays = peekAll(first, last, waiter)
  local isAllowed = longest == 0
  if waiter then
    recordWaiter(waiter, isAllowed)
  end

  push(isAllowed and 1 or 0)
  local recorded, denialUs = record and {}, DENIAL_US
  for i = first, last, 3 do
    local state, cost, delay, answerAt = states[list[i]], list[i + 1], delays and delays[i], filled + 1
    -- A part in shadow mode may have a wait in an allowed take.
    if isAllowed and not (delay and delay.wait > 0) then
      takePart(state, cost, delay, options)
    else
      local hasHeldUnits = denyPart(state, delay, waiter and isBehind(waiter, (i - first) / 3 + 1))
      if hasHeldUnits then
        denialUs = HELD_RETRY_US
      end
    end
    if record then
      recorded[#recorded + 1] = partText(state.key, state.policy.rules, cost, answerAt)
    end
  end

  if record then
    local ttlUs = isAllowed and record.ttlUs or math.min(record.ttlUs, 1000 * math.ceil(longest / 1000), denialUs)
    writeRecord(record.number, isAllowed and 'A' or 'D', ttlUs, record.request, record.hash, table.concat(recorded))
  end
  return longest, delays
end

return take
