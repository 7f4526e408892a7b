-- Fair shares in Redis. Twin of arithmetic.ts, which explains the rule. A fair share is the only limit of its policy,
-- so its numbers begin at s[1]: taken, returned, filled at, clock, reserved until; tag, size, spent, changed at,
-- expires at. The first five are copies of limit.common, see lua/common-buckets.lua.

local ceil, floor, max, min, now, NEVER = ...

local function fairShare()
  local SCALE, DAY_US = 65536, 86400000000

  local function leftAfter(rate, amount, us)
    local left = amount - floor(us * rate.units * SCALE / rate.period)
    return left > 0 and left or 0
  end

  local function timeFor(rate, amount) return amount > 0 and ceil(amount * rate.period / (rate.units * SCALE)) or 0 end

  -- Returns the amount in use, the lead, the amount spent of the guarantee, the capacity and the slope.
  local function read(limit, s)
    local used, capacity = leftAfter(limit, s[1] - s[2], now - s[3]), limit.capacity * SCALE
    if now < s[5] then capacity = capacity * 0.75 end
    local lead = used > 0 and s[6] <= s[1] and s[6] > s[4] and s[6] - s[4] or 0
    local spent = limit.guaranteed and leftAfter(limit.guaranteed, s[8], now - s[9]) or 0
    return used, lead, spent, capacity, 1 / 16 + 16 * s[7] / (limit.weight * capacity)
  end

  local function burstOf(limit)
    local own = limit.guaranteed
    return floor(limit.capacity * SCALE / 4 * own.units * limit.period / (own.period * limit.units))
  end

  local function untilCovered(limit, spent, amount)
    return timeFor(limit.guaranteed, spent - max(burstOf(limit) - amount, 0))
  end

  local function join(limit, s)
    local common = limit.common
    s[1], s[2], s[3], s[4], s[5] = common[1], common[2], common[3] < now and common[3] or now, common[4], common[5]
    if limit.guaranteed and s[5] < now + DAY_US / 2 then s[5] = now + DAY_US end
  end

  local function write(limit, s, used, lead, spent)
    local keepUs = timeFor(limit, lead * SCALE)
    if spent > 0 then keepUs = max(keepUs, timeFor(limit.guaranteed, spent)) end
    if keepUs > DAY_US then keepUs = DAY_US end
    s[2], s[3], s[6] = s[1] - used, now, s[4] + lead
    if s[8] > 0 and not limit.guaranteed then s[10] = max(s[10], now + keepUs) return end
    s[8], s[9], s[10] = spent, now, now + keepUs
    if keepUs == 0 then s[6], s[7], s[9], s[10] = 0, 0, 0, 0 end
  end

  local function add(limit, s, used, lead, spent, amount, isCovered)
    local isAnew = s[1] > 2 ^ 52
    if isAnew then s[1] = used + lead end
    if isAnew or used == 0 then s[4] = s[1] - lead end
    s[1] = s[1] + amount
    if isCovered then spent = spent + amount else lead = lead + ceil(amount / limit.weight) end
    write(limit, s, min(used + amount, max(used, 2 * limit.capacity * SCALE)), lead, spent)
  end

  return {
    width = 10,
    arity = 6,
    create = function(capacity, units, period, weight, ownUnits, ownPeriod)
      return {
        kind = 'fs', capacity = capacity, units = units, period = period, weight = weight,
        guaranteed = ownUnits > 0 and { units = ownUnits, period = ownPeriod },
      }
    end,
    advance = function(limit, s)
      if now >= s[10] then s[6], s[7], s[8], s[9], s[10] = 0, 0, 0, 0, 0 end
      if now < s[9] then s[9] = now end
      join(limit, s)
    end,
    wait = function(limit, s, _, cost)
      local ahead = limit.common.ahead
      if cost + ahead > limit.capacity then return NEVER end
      local own, lead, spent, capacity, slope = read(limit, s)
      local amount, used, needed = cost * SCALE, own + ahead * SCALE, ceil(lead / slope)
      local wait = timeFor(limit, used + (amount > needed and amount or needed) - capacity)
      if wait == 0 then return 0 end
      local idleUs = s[8] > 0 and not limit.guaranteed and 0 or now - s[9]
      if needed > 0 and used + needed > capacity then wait = max(wait, floor(idleUs / 4)) end
      wait = min(wait, timeFor(limit, own))
      if not limit.guaranteed then return wait end
      return min(wait, max(untilCovered(limit, spent, amount), timeFor(limit, used + amount - limit.capacity * SCALE)))
    end,
    exceeds = function(limit, s, held)
      local _, lead, _, capacity, slope = read(limit, s)
      return (lead - held * SCALE / limit.weight) / slope > capacity / 2
    end,
    take = function(limit, s, _, cost)
      -- Another key of the same call may have taken units since the advance.
      join(limit, s)
      local amount, size, used, lead, spent, capacity, slope = cost * SCALE, s[7], read(limit, s)
      local isCovered = limit.guaranteed and untilCovered(limit, spent, amount) == 0
      add(limit, s, used, lead, spent, amount, isCovered)
      if isCovered then return true end
      local beyond, faded = lead - slope * (capacity / 2 + size), size - amount / 16
      if beyond > 0 then s[4] = s[4] + floor(beyond) end
      s[7] = amount > faded and amount or faded
    end,
    charge = function(limit, s, _, units)
      local used, lead, spent = read(limit, s)
      local whole = limit.capacity * SCALE
      local amount = min(units * SCALE, max(16 * whole - lead, 2 * whole - used))
      if amount > 0 then add(limit, s, used, lead, spent, amount, limit.guaranteed and spent <= burstOf(limit)) end
    end,
    give = function(limit, s, _, units, mark)
      local used, lead, spent = read(limit, s)
      local later, owed = s[1] - math.abs(mark), lead * limit.weight
      local amount = min(units * SCALE, used, mark == NEVER and owed + spent or later < 0 and 0 or used - later)
      if amount <= 0 then return end
      local covered = mark < 0 and amount or 0
      if mark == NEVER and spent > 0 then
        covered = spent > max(burstOf(limit), amount) and max(amount - owed, 0) or min(amount, spent)
      end
      write(limit, s, used - amount, max(lead - ceil((amount - covered) / limit.weight), 0), max(spent - covered, 0))
    end,
    unusedFrom = function(_, s) return s[10] end,
  }
end

return fairShare
