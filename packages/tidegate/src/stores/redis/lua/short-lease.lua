-- The second level: also grants leases of short policies.

-- Grants a lease of a short policy. Returns false if the stored value needs the general path.
local function leaseShort(key, value, text, policy)
  local isWindow, whole, capacity = policy.isWindow, policy.whole, policy.capacity
  local first, second, before = 0, 0, nil
  local ends, resetAt, from, to = 0, 0, 1, 1
  local passed, refunds = 0, ''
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
        -- Most of the time only the sum of the refunds is left, and this path can use that.
        if to <= #value then
          if #value - to + 1 ~= 24 then return false end
          local id, sum, count = unpackNumbers('<c8dd', value, to)
          if id ~= idOf(policy) or count ~= 0 or not (sum > 0 and sum < LARGEST) then return false end
          passed = sum
          refunds = sub(value, to)
        end
      end
    end
  end
  local room
  if isWindow then
    if now >= first then
      if now - first >= whole then first, second = now - now % whole, 0 end
    elseif first - now > whole or second == 0 then
      first = now - now % whole
    end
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
  local unused = first
  if isWindow then unused = second > 0 and first + whole or now end
  local written = pack(policy.format, policy.header, first, second)
  ends = historyEnd(ends, request, granted)
  if now < ends then written = written .. historyText(ends, resetAt, demands, refunds) end
  if written ~= value and (value or now < ends) then write(key, written, max(unused, now, ends), before) end
  local isMoved = granted > 0 and passed > 0
  reply[filled + 1], reply[filled + 2], reply[filled + 3] = 2 * granted + (isMoved and 1 or 0), first - now, second
  filled = filled + 3
  if isMoved then
    filled = filled + 1
    reply[filled] = isWindow and 0 or passed
  end
  return true
end

runKeys(function(policy, key, value, text)
  if sub(text, 1, 1) == 'l' then return leaseShort(key, value, text, policy) end
  return runShortCheck(policy, key, value, text)
end)
