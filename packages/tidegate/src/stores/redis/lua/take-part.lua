-- Takes or denies one part of a take, and appends its answer to the reply. `delay` is its entry in peekAll()'s result.

-- stylua: ignore
local now, reply, filled, push, append, TAKEN, HAS_PERMIT, HAS_HOLD, BEHIND, takeFrom, keepRefunds, changeHold,
  latestStart = ...

-- `options` are those of take.lua. Only a soft limit gives an allowed part a delay.
local function takePart(state, cost, delay, options)
  local flagsAt, waits = filled + 1, delay and delay.waits
  local refunds = options.receiptUs and keepRefunds(state, options.receiptUs)
  local permit = cost > 0 and state.policy.hasPermits and options.permit
  -- takeFrom() fills it, by limit, if the answer needs these details.
  local units = (waits or refunds) and {}
  takeFrom(state, cost, permit, units)
  append(state, permit and TAKEN + HAS_PERMIT or TAKEN, 0, waits, units, refunds)
  if options.isReservation and cost > 0 and state.policy.hasCounts then
    local since, ttlUs = latestStart(state), options.record.ttlUs
    reply[flagsAt] = reply[flagsAt] + HAS_HOLD
    push(since)
    changeHold(state, since, now + ttlUs, ttlUs, cost)
  end
end

-- Returns whether the key has held units. A part without a delay is denied because of another one.
local function denyPart(state, delay, isBehindWaiter)
  if not delay then
    return append(state, 0, 0)
  end
  local flags = isBehindWaiter and delay.wait > 0 and BEHIND or 0
  return append(state, flags, delay.wait, delay.waits, nil, nil, delay.blockedUs)
end

return takePart, denyPart
