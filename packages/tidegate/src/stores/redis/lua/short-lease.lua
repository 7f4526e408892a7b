-- The second level: also grants leases of short policies, in half the time of the general path.

local unpackNumbers, sub, LARGEST, now, reply, filled, write, runShortCheck, runKeys, readHistory,
  copyHistory, idOf, historyText, readLeaseRequest, noteDemand, grantOf, historyEnd = ...

-- Returns the total of one limit's stored refunds, and the place of the last one; nil if they need the general path.
local function sumRefunds(text, policy)
  if #text < 24 then return nil end
  local id, total, count = unpackNumbers('<c8dd', text)
  if id ~= idOf(policy) or count % 1 ~= 0 or #text ~= 24 + 16 * count then return nil end
  local place, size = 0, 0
  for at = 25, #text, 16 do
    place, size = unpackNumbers('<dd', text, at)
    total = total + size
  end
  if total > 0 and total < LARGEST then return total, place end
end

-- The lease in progress: its request, the demand of all nodes and the grant.
local request, demand, granted

local function grant(room)
  granted = grantOf(room, request, demand)
  return granted
end

local function skipHistory() return 0 end

-- Grants a lease of a short policy. Returns false if the stored value needs the general path.
local function leaseShort(key, value, policy)
  local ended, ends, resetAt, from, to = 0, 0, 0, 1, 1
  local refunds, refunded, lastPlace, demands = '', 0, 0, nil
  if value and #value > policy.length then
    local reset, demandsAt, refundsAt
    ended, reset, demandsAt, refundsAt = readHistory(value, policy.length + 1)
    if not ended then return false end
    if now < ended then ends, resetAt, from, to = ended, reset, demandsAt, refundsAt end
    if now < ended and to <= #value then
      refunds = sub(value, to)
      refunded, lastPlace = sumRefunds(refunds, policy)
      if not refunded then return false end
    end
  end
  demand, demands = noteDemand(value, from, to - 1, request)
  local taken, first, second, written, unused, before = policy.decide(value, 0, policy, skipHistory, grant)
  if not taken then return false end
  -- If the last refund lies after this grant, the general path must merge the refunds: see placeTaken.
  if first < 0 or second < 0 or granted > 0 and lastPlace > first + refunded then return false end
  ends = historyEnd(ends, request, granted)
  if now < ends then written = written .. historyText(ends, resetAt, demands, refunds) end
  if written ~= value and (value or now < ends) then
    if unused < now then unused = now end
    write(key, written, unused > ends and unused or ends, before > ended and before or ended)
  end
  local isMoved = granted > 0 and refunded > 0
  reply[filled + 1], reply[filled + 2], reply[filled + 3] = 2 * granted + (isMoved and 1 or 0), first - now, second
  filled = filled + 3
  if isMoved then
    filled = filled + 1
    reply[filled] = policy.isWindow and 0 or refunded
  end
  return true
end

runKeys(function(policy, key, value, text)
  request = readLeaseRequest(text)
  if request then return leaseShort(key, value, policy) end
  return runShortCheck(policy, key, value, text, copyHistory)
end)
