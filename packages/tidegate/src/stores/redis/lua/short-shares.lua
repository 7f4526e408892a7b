-- Plain checks of fair shares, in two thirds of the time of the last level. That goes on from the first other
-- command, or the first key with extras or a history.

local pack, now, reply, filled, write, NEVER, policies, values, list, listAt, readUsual, freshNumbers, publish = ...

local policyOf = {}
for _, named in ipairs(policies) do
  for position = #policyOf + 1, named.last do policyOf[position] = named.general end
end

-- A take of one part without arguments, and not in shadow mode.
while list[listAt] == 't' and list[listAt + 1] == 1 and list[listAt + 2] == 0 and not list[listAt + 5] do
  local position, cost = list[listAt + 3], list[listAt + 4]
  local policy, value = policyOf[position], values[position]
  local s = not value and freshNumbers(policy) or value and #value == policy.length and readUsual(policy, value)
  if not (s and policy.common and policy.blockUs == 0 and cost > 0) then break end
  local kind, limit, before = policy.kinds[1], policy.limits[1], s[10]
  kind.advance(limit, s)
  local wait = kind.wait(limit, s, 1, cost)
  if wait == 0 then kind.take(limit, s, 1, cost) end
  publish(policy.common, s)
  -- The status, and the answer of stores/part-answer.ts: taken, or with details.
  reply[filled + 1], reply[filled + 2] = wait == 0 and 1 or 0, wait == 0 and 1 or 2
  for i = 1, 10 do reply[filled + 2 + i] = s[i] end
  filled, listAt, wait = filled + 12, listAt + 6, wait == NEVER and -1 or wait
  if wait ~= 0 then
    for i, number in ipairs({ wait, 0, wait, 0, 0 }) do reply[filled + i] = number end
    filled = filled + 5
  end
  local written = (value or wait == 0) and pack(policy.format, policy.header, 0, 0, 0, 0, 0, unpack(s, 6))
  if written ~= value then write(KEYS[position], written, s[10] > now and s[10] or now, before) end
  values[position] = written
end
