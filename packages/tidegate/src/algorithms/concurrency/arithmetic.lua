-- Permits in Redis: a sorted set of "units:id", with the end of the permit as score; a permit of several units has a
-- second member "0:id". Twin of arithmetic.ts.

local max, min, call, now, NEVER, CHUNK = ...

-- The last score as text. The permits of a call end at the same instant.
local scored, scoreText

local function score(instant)
  if instant ~= scored then scored, scoreText = instant, string.format('%.0f', instant) end
  return scoreText
end

local function unitsOf(member) return tonumber(string.match(member, '^(%d+):')) end

-- Reads again when the first and the last permit end.
local function settleEnds(limit, s, at)
  if s[at] == 0 then
    s[at + 1], s[at + 2], s[at + 3] = 0, 0, 0
    return
  end
  local key = limit.entries
  local first = call('ZRANGE', key, limit.skip or 0, limit.skip or 0, 'WITHSCORES')
  local last = first[2] and call('ZREVRANGE', key, 0, 0, 'WITHSCORES') or first
  -- A look does not shorten the permits in Redis.
  local latest = limit.skip and now + s[at + 3] or NEVER
  s[at + 1], s[at + 2] = min(tonumber(first[2] or 0), latest), min(tonumber(last[2] or 0), latest)
  if not first[2] then s[at] = 0 end
  if s[at] == 0 then s[at + 3] = 0 end
end

-- Finds the member of a permit. Most permits have one unit. For a larger one, the second member "0:id" shows that it is
-- held, so the set is searched only if there is something to find.
local function memberOf(limit, s, at, id)
  local key, single = limit.entries, '1:' .. id
  if s[at] == 0 then return nil end
  if call('ZSCORE', key, single) then return single end
  if not call('ZSCORE', key, '0:' .. id) then return nil end
  local members = call('ZRANGE', key, 0, -1)
  for i = 1, #members do
    local units, own = string.match(members[i], '^(%d+):(.*)$')
    if own == id and units ~= '0' then return members[i] end
  end
  return nil
end

local function addMember(key, ends, member, id)
  call('ZADD', key, score(ends), member)
  if string.sub(member, 1, 2) ~= '1:' then call('ZADD', key, score(ends), '0:' .. id) end
end

local function concurrency()
  return {
    width = 4,
    arity = 3,
    create = function(capacity, ttl, suffix)
      return { kind = 'cc', capacity = capacity, window = ttl, suffix = suffix }
    end,
    advance = function(limit, s, at)
      if s[at] == 0 then return end
      local key = limit.entries
      local latest = now + s[at + 3]
      if s[at + 2] > latest then
        local late = limit.skip and {} or call('ZRANGEBYSCORE', key, '(' .. score(latest), '+inf')
        for i = 1, #late do call('ZADD', key, score(latest), late[i]) end
        settleEnds(limit, s, at)
      end
      if now < s[at + 1] then return end
      local ended = call('ZRANGEBYSCORE', key, '-inf', score(now))
      for i = 1, #ended do s[at] = s[at] - unitsOf(ended[i]) end
      if limit.skip then limit.skip = #ended else call('ZREMRANGEBYSCORE', key, '-inf', score(now)) end
      settleEnds(limit, s, at)
    end,
    wait = function(limit, s, at, cost)
      if cost > limit.capacity then return NEVER end
      local missing = s[at] + cost - limit.capacity
      if cost == 0 or missing <= 0 then return 0 end
      if missing == 1 then return s[at + 1] - now end
      local from, held = limit.skip or 0, nil
      repeat
        held = call('ZRANGE', limit.entries, from, from + CHUNK - 1, 'WITHSCORES')
        for i = 1, #held, 2 do
          missing = missing - unitsOf(held[i])
          if missing <= 0 then return min(tonumber(held[i + 1]), s[at + 2]) - now end
        end
        from = from + CHUNK
      until #held < 2 * CHUNK
      return NEVER
    end,
    take = function(limit, s, at, units, permit)
      if not permit then return end
      local ends = now + limit.window
      if units == 1 then call('ZADD', limit.entries, score(ends), '1:' .. permit)
      else addMember(limit.entries, ends, string.format('%d:', units) .. permit, permit) end
      limit.renewed = true
      if s[at] == 0 or ends < s[at + 1] then s[at + 1] = ends end
      if ends > s[at + 2] then s[at + 2] = ends end
      if limit.window > s[at + 3] then s[at + 3] = limit.window end
      s[at] = s[at] + units
    end,
    charge = function() end,
    give = function() end,
    consumed = function(_, s, at) return s[at] end,
    unusedFrom = function(_, s, at) return s[at] > 0 and s[at + 2] or 0 end,
    find = function(limit, s, at, id)
      local member = memberOf(limit, s, at, id)
      if not member then return nil end
      return unitsOf(member), tonumber(call('ZSCORE', limit.entries, member))
    end,
    release = function(limit, s, at, id)
      if s[at] == 0 then return false end
      local units = call('ZREM', limit.entries, '1:' .. id)
      local member = units == 0 and memberOf(limit, s, at, id)
      if member then
        call('ZREM', limit.entries, member, '0:' .. id)
        units = unitsOf(member)
      end
      if units == 0 then return false end
      s[at] = s[at] - units
      settleEnds(limit, s, at)
      return true
    end,
    extend = function(limit, s, at, id)
      local member = memberOf(limit, s, at, id)
      if not member then return false end
      addMember(limit.entries, now + limit.window, member, id)
      s[at + 3] = max(s[at + 3], limit.window)
      settleEnds(limit, s, at)
      return true
    end,
  }
end

return concurrency
