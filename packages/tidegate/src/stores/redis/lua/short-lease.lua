-- The second level: also grants leases of short policies.

local ceil, max, pack, unpackNumbers, sub, LARGEST, now, reply, filled, write, runShortCheck, runKeys, readHistory,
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

-- Grants a lease of a short policy. Returns false if the stored value needs the general path.
local function leaseShort(key, value, text, policy)
  local isWindow, whole, capacity = policy.isWindow, policy.whole, policy.capacity
  local first, second, before = 0, 0, nil
  local ends, resetAt, from, to = 0, 0, 1, 1
  local refunds, refunded, lastPlace = '', 0, 0
  if value then
    if #value < policy.length then return false end
    local header
    header, first, second = unpackNumbers(policy.format, value)
    if header ~= policy.header then return false end
    if not (first >= 0 and first < LARGEST and second >= 0 and second < LARGEST) then return false end
    if not isWindow then before = first elseif second > 0 then before = first + whole end
    if #value > policy.length then
      local ended, reset, demandsAt, refundsAt = readHistory(value, policy.length + 1)
      if not ended then return false end
      before = max(before or 0, ended)
      if now < ended then
        ends, resetAt, from, to = ended, reset, demandsAt, refundsAt
        if to <= #value then
          refunds = sub(value, to)
          refunded, lastPlace = sumRefunds(refunds, policy)
          if not refunded then return false end
        end
      end
    end
  end
  local room
  if isWindow then
    if now - first >= whole then second = 0 end
    if second == 0 or first - now > whole then first = now - now % policy.grid end
    room = capacity - second
  else
    if first > now and first - now > second * whole then first = now + second * whole end
    room = first > now and capacity - ceil((first - now) / whole) or capacity
  end
  local request = readLeaseRequest(text)
  local demand, demands = noteDemand(value, from, to - 1, request)
  local granted = grantOf(max(room, 0), request, demand)
  if granted > 0 then
    if isWindow then second = second + granted else first, second = max(first, now) + granted * whole, capacity end
  end
  -- If the last refund lies after this grant, the general path must merge the refunds: see placeTaken.
  if granted > 0 and lastPlace > first + refunded then return false end
  local unused = first
  if isWindow then unused = second > 0 and first + whole or now end
  local written = pack(policy.format, policy.header, first, second)
  ends = historyEnd(ends, request, granted)
  if now < ends then written = written .. historyText(ends, resetAt, demands, refunds) end
  if written ~= value and (value or now < ends) then write(key, written, max(unused, now, ends), before) end
  local isMoved = granted > 0 and refunded > 0
  reply[filled + 1], reply[filled + 2], reply[filled + 3] = 2 * granted + (isMoved and 1 or 0), first - now, second
  filled = filled + 3
  if isMoved then
    filled = filled + 1
    reply[filled] = isWindow and 0 or refunded
  end
  return true
end

runKeys(function(policy, key, value, text)
  if sub(text, 1, 1) == 'l' then return leaseShort(key, value, text, policy) end
  return runShortCheck(policy, key, value, text, copyHistory)
end)
