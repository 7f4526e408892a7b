-- Fast paths for short policies: one bucket whose units return after whole microseconds, or one fixed window. Most
-- policies are short. The results are those of the general path, in a third of its time. Each function returns nothing
-- if the stored value needs the general path.

local ceil, max, pack, unpackNumbers, match, LARGEST, now, reply, filled, write = ...

-- Decides a check of one bucket. Returns 1 if the cost was taken, else 0; the two numbers of the state; and, if it has
-- changed, the arguments for write(). For a lease, grant(units left) returns the cost, and these come in any case.
local function decideBucket(value, cost, policy, copyHistory, grant)
  local tat, ceiling, ends, history = 0, 0, 0, ''
  if value then
    if #value < policy.length then return end
    local header
    header, tat, ceiling = unpackNumbers(policy.format, value)
    if not (header == policy.header and tat < LARGEST and ceiling < LARGEST) then return end
    if #value > policy.length then
      if not copyHistory then return end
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
  local first = now + untilFullUs
  if not (changed and cost > 0 or grant) then return taken, first, ceiling end
  local written = pack(policy.format, policy.header, first, ceiling)
  if ends == 0 then return taken, first, ceiling, written, first, tat end
  return taken, first, ceiling, written .. history, max(first, ends), max(tat, ends)
end

-- Decides a check of one fixed window.
local function decideWindow(value, cost, policy, copyHistory, grant)
  local start, count, ends, history = 0, 0, 0, ''
  if value then
    if #value < policy.length then return end
    local header
    header, start, count = unpackNumbers(policy.format, value)
    if not (header == policy.header and start < LARGEST and count >= 0 and count < LARGEST) then return end
    if #value > policy.length then
      if not copyHistory then return end
      ends, history = copyHistory(value, policy.length + 1)
    end
  end
  local window, changed, before = policy.whole, false, 0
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
  if not (changed and cost > 0 or grant) then return taken, start, count end
  local written, unused = pack(policy.format, policy.header, start, count), count > 0 and start + window or now
  if ends == 0 then return taken, start, count, written, unused, before end
  return taken, start, count, written .. history, max(unused, ends), max(before, ends)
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
  if not cost then return end
  local taken, first, second, written, unused, before = policy.decide(value, cost, policy, copyHistory)
  if not taken then return end
  if written then write(key, written, unused, before) end
  filled = filled + 1
  reply[filled] = 2 * (first - now) + taken
  if policy.isWindow then filled, reply[filled + 1] = filled + 1, second end
  return true
end

return readShortPolicy, runShortCheck
