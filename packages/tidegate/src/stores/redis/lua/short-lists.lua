-- Plain takes of short policies, such as Envoy's descriptors, by the checks of short.lua: in half the time of the
-- general path. That goes on from the first other command, or the first take that is not admitted.

local now, reply, filled, write, policies, values, list, listAt = ...

local policyOf = {}
for _, policy in ipairs(policies) do
  local before = #policyOf - policy.first + 1
  for at = policy.first, policy.last do policyOf[before + at] = policy end
end

-- The writes of a take, three values each. They wait until all of its parts are admitted.
local writes, count = {}, 0

local function defer(_, value, unused, before)
  writes[count + 1], writes[count + 2], writes[count + 3] = value, unused, before or false
  count = count + 3
end

-- Decides a part, and turns its answer into that of a command. Returns false unless it is admitted.
local function takePart(position, cost)
  local policy, at = policyOf[position], filled + 1
  if cost == 0 or not policy.decide(nil, values[position], cost, policy, defer) or reply[at] % 2 == 0 then
    return false
  end
  local first, second = now + (reply[at] - 1) / 2, policy.isWindow and reply[at + 1] or policy.capacity
  reply[at], reply[at + 1], reply[at + 2], filled = 1, first, second, at + 2
  return true
end

while list[listAt] == 't' and list[listAt + 2] == 0 do
  local start, first, after = filled, listAt + 3, listAt + 3 + 3 * list[listAt + 1]
  local i = first
  reply[start + 1], filled, count = 1, start + 1, 0
  while i < after and takePart(list[i], list[i + 1]) do i = i + 3 end
  if i < after then
    for n = start + 1, filled do reply[n] = nil end
    filled = start
    break
  end
  for n = 1, count, 3 do
    local position = list[first + n - 1]
    values[position] = writes[n]
    write(KEYS[position], writes[n], writes[n + 1], writes[n + 2])
  end
  listAt = after
end
