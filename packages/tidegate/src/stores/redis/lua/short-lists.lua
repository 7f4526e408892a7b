-- Plain takes of short policies, such as Envoy's descriptors, by the checks of short.lua: in half the time of the
-- general path. That goes on from the first other command, or the first take that is not admitted.

local reply, filled, write, policies, values, list, listAt = ...

local policyOf = {}
for _, policy in ipairs(policies) do
  for position = #policyOf + 1, policy.last do policyOf[position] = policy end
end

-- Decides the parts from index i of the list on, with their answers from index `at` of the reply on. Writes them on its
-- way back, if all are admitted. Returns whether they are.
local function takeParts(i, last, at)
  local position, cost = list[i], list[i + 1]
  local policy = policyOf[position]
  local taken, first, second, written, unused, before = policy.decide(values[position], cost, policy)
  if taken ~= 1 or not written or i < last and not takeParts(i + 3, last, at + 3) then return false end
  reply[at], reply[at + 1], reply[at + 2], values[position] = 1, first, second, written
  write(KEYS[position], written, unused, before)
  return true
end

while list[listAt] == 't' and list[listAt + 2] == 0 do
  local size = 3 * list[listAt + 1]
  if not takeParts(listAt + 3, listAt + size, filled + 2) then break end
  reply[filled + 1], filled, listAt = 1, filled + 1 + size, listAt + 3 + size
end
