-- Reads the states of keys of any limits and values.

local find, copyHistory, readNumbers, freshNumbers, drop, entriesName, carryOver = ...

-- Returns the limits of a policy for one key: a log and permits have the name of their Redis key.
local function limitsFor(policy, key)
  if not policy.hasEntries then return policy.limits end
  local limits = {}
  for i = 1, #policy.limits do
    local limit = setmetatable({}, { __index = policy.limits[i] })
    if limit.kind == 'sl' or limit.kind == 'cc' then limit.entries = key .. ':' .. entriesName(policy.limits, i) end
    limits[i] = limit
  end
  return limits
end

-- Reads the state of an entry { policy, key, value } on first use: a repeated request may need none. A missing or
-- foreign value counts as never used.
local function stateOf(entry)
  if entry.state then return entry.state end
  local policy, key, value = entry.policy, entry.key, entry.value
  local state = { policy = policy, key = key, limits = limitsFor(policy, key), value = value, ends = 0, history = '' }
  entry.state = state
  local historyAt = policy.length + 1
  if value and #value >= policy.length and find(value, policy.header, 1, true) == 1 then
    state.s = readNumbers(policy.width, value, policy.offset)
  elseif value then
    state.s, historyAt = carryOver(value, state.limits, key)
  end
  if state.s then
    state.historyAt, state.ends, state.history = historyAt, copyHistory(value, historyAt)
    return state
  end
  state.s = freshNumbers(policy)
  for i = 1, #state.limits do
    if state.limits[i].entries then drop(state.limits[i].entries) end
  end
  return state
end

return stateOf
