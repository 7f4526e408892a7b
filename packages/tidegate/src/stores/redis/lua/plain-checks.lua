-- The third level: plain checks of any policy. A state is { policy, key, limits, s, value, ends, history }: s has the
-- numbers of all limits, those of limit i from policy.ats[i] on; `value` is the value in Redis, if there is any;
-- `history` is the text that follows the numbers, and `ends` its end. A key with extras (see extras.lua) also has
-- `head`, the text before the numbers, and `headEnds`, its end.

local max, pack, unpackNumbers, find, sub, call, LARGEST, now, reply, filled, expiryText, write, policies,
  runKeys, readPolicy = ...

-- More numbers than any stored value has, but fewer than Lua can unpack at once (about 8,000).
local MAX_NUMBERS = 7000

-- Reads the numbers of a state; nil if one of them is out of range.
local function readNumbers(width, value, position)
  if width > MAX_NUMBERS then return nil end
  local numbers = { unpackNumbers('<' .. string.rep('d', width), value, position) }
  numbers[width + 1] = nil
  for i = 1, width do
    if not (numbers[i] >= 0 and numbers[i] < LARGEST) then return nil end
  end
  return numbers
end

local function freshNumbers(policy)
  local s = {}
  for i = 1, policy.width do s[i] = 0 end
  return s
end

-- Writes a key if it has changed. A new key that is still unused is not written.
local function writeState(state)
  local policy, limits, s = state.policy, state.limits, state.s
  local longest, renewed = 0, state.isDeleted
  for i = 1, #limits do
    longest = max(longest, policy.kinds[i].reset(limits[i], s, policy.ats[i]))
    renewed = renewed or limits[i].renewed
  end
  local value = pack(policy.format, policy.header, unpack(s)) .. state.history
  local unused, ends = now + longest, state.ends
  if state.head then value, ends = state.head .. sub(value, policy.offset), max(ends, state.headEnds) end
  if (value == state.value and not renewed) or (max(unused, ends) == now and not state.value) then return end
  write(state.key, value, max(unused, ends))
  for i = 1, #limits do
    local entries = limits[i].entries
    if entries then call('PEXPIREAT', entries, expiryText(unused)) end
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
    if find(text, '^l') or (value and (#value ~= policy.length or find(value, policy.header, 1, true) ~= 1)) then
      return false
    end
    local s = value and readNumbers(policy.width, value, policy.offset) or freshNumbers(policy)
    local state = { policy = policy, key = key, limits = policy.limits, s = s, value = value, ends = 0, history = '' }
    local isWritten = false
    for peek, digits in string.gmatch(text, '(%??)(%d+)') do
      local cost = tonumber(digits)
      local isLook = peek ~= '' or cost == 0
      check(policy, isLook and { unpack(s) } or s, cost, peek == '')
      isWritten = isWritten or not isLook
    end
    if isWritten then writeState(state) end
    return true
  end)
end

return isInCalendar, readNumbers, freshNumbers, writeState, check
