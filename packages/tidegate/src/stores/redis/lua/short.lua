-- Fast paths for short policies: one bucket whose units return after whole microseconds, or one fixed window. Most
-- policies are short. The results are those of the general path, in a third of its time. Each function returns false if
-- the stored value needs the general path.

local ceil, max, pack, unpackNumbers, match, LARGEST, now, reply, filled, write = ...

-- Decides a check of one bucket. `save` has the parameters of write(). For a lease, grant(units left) returns the
-- cost, and the value is saved in any case.
local function decideBucket(key, value, cost, policy, save, copyHistory, grant)
  local tat, ceiling, ends, history = 0, 0, 0, ''
  if value then
    if #value < policy.length then return false end
    local header
    header, tat, ceiling = unpackNumbers(policy.format, value)
    if not (header == policy.header and tat < LARGEST and ceiling < LARGEST) then return false end
    if #value > policy.length then
      if not copyHistory then return false end
      ends, history = copyHistory(value, policy.length + 1)
    end
  end
  local untilFullUs, changed = tat - now, false
  if untilFullUs > ceiling * policy.whole and untilFullUs > 0 then
    untilFullUs, changed = ceiling * policy.whole, true
  end
  if grant then cost = grant(policy.capacity - (untilFullUs > 0 and ceil(untilFullUs / policy.whole) or 0)) end
  local taken = 0
  if cost == 0 then
    taken = 1
  elseif cost <= policy.capacity and untilFullUs <= (policy.capacity - cost) * policy.whole then
    taken = 1
    if untilFullUs < 0 then untilFullUs = 0 end
    untilFullUs = untilFullUs + cost * policy.whole
    ceiling = policy.capacity
    changed = true
  end
  if changed and cost > 0 or grant then
    local unused = now + untilFullUs
    local written, before = pack(policy.format, policy.header, unused, ceiling), value and tat
    if ends > 0 then written, unused, before = written .. history, max(unused, ends), max(tat, ends) end
    save(key, written, unused, before)
  end
  filled = filled + 1
  reply[filled] = 2 * untilFullUs + taken
  return true
end

-- Decides a check of one fixed window.
local function decideWindow(key, value, cost, policy, save, copyHistory, grant)
  local start, count, ends, history = 0, 0, 0, ''
  if value then
    if #value < policy.length then return false end
    local header
    header, start, count = unpackNumbers(policy.format, value)
    if not (header == policy.header and start < LARGEST and count >= 0 and count < LARGEST) then return false end
    if #value > policy.length then
      if not copyHistory then return false end
      ends, history = copyHistory(value, policy.length + 1)
    end
  end
  local window, changed, before = policy.whole, false, nil
  if value and count > 0 then before = start + window end
  if now - start >= window then count = 0 end
  if count == 0 or start - now > window then
    local current = now - now % policy.grid
    start, changed = current, current ~= start and value
  end
  if grant then cost = grant(policy.capacity - count) end
  local taken = 0
  if cost == 0 then
    taken = 1
  elseif count + cost <= policy.capacity then
    count, taken, changed = count + cost, 1, true
  end
  if changed and cost > 0 or grant then
    local unused = now
    if count > 0 then unused = start + window end
    local written = pack(policy.format, policy.header, start, count)
    if ends > 0 then written, unused, before = written .. history, max(unused, ends), before and max(before, ends) end
    save(key, written, unused, before)
  end
  reply[filled + 1] = 2 * (start - now) + taken
  reply[filled + 2] = count
  filled = filled + 2
  return true
end

-- Reads a short policy; nil if the policy is not short.
local function readShortPolicy(rules, capacity)
  local kind, period, units = match(rules, '^[^;,]*([tlf][bw]),(%d+),?(%d*)$')
  if not kind then return nil end
  -- The last number of a window is 1 if a key's first request starts it.
  local grid = tonumber(units) or tonumber(period)
  period, units = tonumber(period), tonumber(units) or 1
  if period % units ~= 0 then return nil end
  return {
    isWindow = kind == 'fw', decide = kind == 'fw' and decideWindow or decideBucket,
    capacity = capacity, whole = period / units, grid = grid,
    rules = rules, header = rules .. '|', length = #rules + 17, format = '<c' .. #rules + 1 .. 'dd',
  }
end

-- Runs one check of a key. Few keys have a history, so the first level has no `copyHistory`.
local function runShortCheck(policy, key, value, text, copyHistory)
  local cost = text == '1' and 1 or tonumber(text)
  if not cost then return false end
  return policy.decide(key, value, cost, policy, write, copyHistory)
end

return readShortPolicy, runShortCheck
