-- The third level: plain checks of any policy. A state is { policy, key, limits, s, value, before }: s has the numbers
-- of all limits, those of limit i from policy.ats[i] on; `value` is the value in Redis, if there is any; `before` is an
-- instant that its expiry covers, or 0. The last level adds `extras` and `history`.

local pack, unpackNumbers, find, sub, call, LARGEST, now, reply, filled, expiryText, write, policies,
  runKeys, readPolicy = ...

-- More numbers than any stored value has, but fewer than Lua can unpack at once (about 8,000).
local MAX_NUMBERS = 7000

-- Reads the numbers of a state; nil if one of them is out of range.
local function readNumbers(width, value, position, format)
  if width > MAX_NUMBERS then return nil end
  local numbers = { unpackNumbers(format or '<' .. string.rep('d', width), value, position) }
  numbers[width + 1] = nil
  for i = 1, width do
    local number = numbers[i]
    if not (number >= 0 and number < LARGEST) then return nil end
  end
  return numbers
end

-- Reads the numbers of a value that begins with the header of its policy; else returns false.
local function readUsual(policy, value)
  return #value >= policy.length and find(value, policy.header, 1, true) == 1
    and readNumbers(policy.width, value, policy.offset, policy.numbersFormat)
end

local function freshNumbers(policy) return { unpack(policy.zeros) } end

-- Returns the instant from which the numbers of a key are as if never used; 0 if no limit has one.
local function unusedFrom(policy, s)
  local longest, limits, kinds, ats = -now, policy.limits, policy.kinds, policy.ats
  for i = 1, #limits do
    local us = kinds[i].reset(limits[i], s, ats[i])
    if us > longest and us ~= 0 then longest = us end
  end
  return now + longest
end

-- Writes a key if it has changed. A new key that is still unused is not written, and a vacant one is deleted.
-- `head` replaces the header, `tail` follows the numbers, and both are of no use from `ends` on.
local function writeState(state, head, tail, ends)
  local policy, s, old = state.policy, state.s, state.value
  local value, unused = pack(policy.format, policy.header, unpack(s)), unusedFrom(policy, s)
  if head then value = head .. sub(value, policy.offset) end
  if tail then value = value .. tail end
  if unused < now then unused = now end
  if ends < unused then ends = unused end
  if ends == now and not old then return end
  if value == policy.vacant then return call('DEL', state.key) end
  if value ~= old then write(state.key, value, ends, state.before) end
  for i = 1, policy.hasEntries and #state.limits or 0 do
    local limit = state.limits[i]
    -- A log or a set of permits without units is gone.
    if s[policy.ats[i]] > 0 and limit.entries and (value ~= old or limit.renewed) then
      call('PEXPIREAT', limit.entries, expiryText(unused))
    end
  end
end

-- Decides one check against all limits of a plain policy, all or nothing, and appends its answer to the reply.
-- Returns whether it was admitted.
local function check(policy, s, cost, consume)
  local limits, kinds, ats = policy.limits, policy.kinds, policy.ats
  local admitted = true
  for i = 1, #limits do
    local limit, kind, at = limits[i], kinds[i], ats[i]
    kind.advance(limit, s, at)
    if admitted and kind.wait(limit, s, at, cost) > 0 then admitted = false end
  end
  admitted = admitted and consume
  local taken = admitted and 1 or 0
  for i = 1, #limits do
    local limit, kind, at = limits[i], kinds[i], ats[i]
    if admitted and cost > 0 then kind.take(limit, s, at, cost) end
    filled = filled + 1
    reply[filled] = 2 * (s[at] - now) + taken
    taken = 0
    if limit.part ~= 0 then
      for n = at + 1, at + kind.width - 1 do
        filled = filled + 1
        reply[filled] = s[n]
      end
    end
  end
  return admitted
end

-- Reads all policies before the first write, so that a call outside of a calendar window changes nothing. It returns
-- only now.
local isInCalendar = true
for i = 1, #policies do
  policies[i].general = readPolicy(policies[i].rules, policies[i].capacities)
  if not policies[i].general then isInCalendar = false end
end

if isInCalendar then
  runKeys(function(policy, key, value, text)
    policy = policy.general
    local s = value and #value == policy.length and readUsual(policy, value)
    if find(text, '^l') or value and not s then return false end
    local before = s and unusedFrom(policy, s) or 0
    s = s or freshNumbers(policy)
    local state = { policy = policy, key = key, limits = policy.limits, s = s, value = value, before = before }
    local isWritten = false
    for peek, digits in string.gmatch(text, '(%??)(%d+)') do
      local cost = tonumber(digits)
      local isLook = peek ~= '' or cost == 0
      check(policy, isLook and { unpack(s) } or s, cost, peek == '')
      isWritten = isWritten or not isLook
    end
    if isWritten then writeState(state, nil, nil, 0) end
    return true
  end)
end

return isInCalendar, readNumbers, readUsual, freshNumbers, unusedFrom, writeState, check
