-- Reads the arguments of a call, and the values of its policy keys. main.lua documents them.

local call, readShortPolicy, runShortCheck = ...

local policies, arg, keyCount, isShort = {}, 1, 0, true
for i = 1, tonumber(ARGV[1]) do
  local rules, capacities, count = ARGV[arg + 1], ARGV[arg + 2], tonumber(ARGV[arg + 3])
  local capacity = tonumber(capacities)
  local policy = capacity and readShortPolicy(rules, capacity)
  if not policy then policy, isShort = { rules = rules }, false end
  -- `last` is the position of its last key in KEYS, and `shift` leads from a position to the key's commands in ARGV.
  local shift = count > 0 and arg + 3 - keyCount
  arg, keyCount = arg + 3 + (shift and count or 0), keyCount + (shift and count or -count)
  policy.capacities, policy.last, policy.shift = capacities, keyCount, shift
  policies[i] = policy
end
-- The list of commands, and the index of the next one.
local list, listAt = ARGV[arg + 1] and cjson.decode(ARGV[arg + 1]) or { 0 }, 2
local values = call('MGET', unpack(KEYS, 1, keyCount))

-- The next key: its policy, the policy's number, and its position in KEYS.
local policy, number, index = policies[1], 1, 1

-- Runs the commands of all keys from the next one on, until `run` returns false. Then the next level goes on.
local function runKeys(run)
  while policy do
    local shift = policy.shift
    for position = index, shift and policy.last or 0 do
      local text = ARGV[position + shift]
      index = position
      if text ~= '' and not run(policy, KEYS[position], values[position], text) then return end
    end
    number, index = number + 1, policy.last + 1
    policy = policies[number]
  end
end

-- The first level: plain checks of short policies.
if isShort then runKeys(runShortCheck) end

return policy, isShort, list, listAt, policies, keyCount, values, index, runKeys
