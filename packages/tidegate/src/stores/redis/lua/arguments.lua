-- Reads the arguments of a call, and the values of its policy keys. main.lua documents them.

local call, readShortPolicy, runShortCheck = ...

local policies, arg, keyCount, isShort = {}, 1, 0, true
for i = 1, tonumber(ARGV[1]) do
  local rules, capacities, count = ARGV[arg + 1], ARGV[arg + 2], tonumber(ARGV[arg + 3])
  local capacity = tonumber(capacities)
  local policy = capacity and readShortPolicy(rules, capacity)
  if not policy then policy, isShort = { rules = rules }, false end
  policy.capacities, policy.first, policy.last = capacities, arg + 4, arg + 3 + count
  arg, keyCount = policy.last, keyCount + count
  policies[i] = policy
end
-- The list of commands, and the index of the next one.
local list, listAt = ARGV[arg + 1] and cjson.decode(ARGV[arg + 1]) or { 0 }, 2
local values = call('MGET', unpack(KEYS, 1, keyCount))

-- The next key: its policy, the policy's number, the position of its commands in ARGV, and its position in KEYS.
local policy, number, at, index = policies[1], 1, policies[1].first, 1

-- Runs the commands of all keys from the next one on, until `run` returns false. Then the next level goes on.
local function runKeys(run)
  while policy do
    local text = ARGV[at]
    if text ~= '' and not run(policy, KEYS[index], values[index], text) then return end
    index, at = index + 1, at + 1
    if at > policy.last then
      number = number + 1
      policy = policies[number]
      at = policy and policy.first
    end
  end
end

-- The first level: plain checks of short policies.
if isShort then runKeys(runShortCheck) end

return policy, isShort, list, listAt, policies, keyCount, values, index, runKeys
