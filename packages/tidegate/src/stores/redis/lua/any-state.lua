-- Reads the states of keys of any limits and values, and runs their plain checks.

local sub, reply, filled, copyHistory, readNumbers, freshNumbers, check, drop, NO_EXTRAS, readExtras, countId,
  blockedFor, choose, noteOf, carryOver = ...

-- Returns the limits of a policy for one key: a log and permits have the name of their Redis key.
local function limitsFor(policy, key, isLook)
  if not policy.hasEntries then return policy.limits end
  local limits = {}
  for i, limit in ipairs(policy.limits) do
    limits[i] = limit
    if limit.kind == 'sl' or limit.kind == 'cc' then
      local own = { entries = key .. ':' .. countId(policy.limits, i), skip = isLook and 0 or nil }
      limits[i] = setmetatable(own, { __index = limit })
    end
  end
  return limits
end

-- Reads the state of an entry { policy, key, value }. A missing or foreign value counts as never used.
local function readState(entry, isLook)
  local policy, key, value = entry.policy, entry.key, entry.value
  local state = {
    policy = policy, key = key, limits = limitsFor(policy, key, isLook), value = value, ends = 0, history = '',
    extras = NO_EXTRAS,
  }
  local position = value and readExtras(state)
  if position then
    local offset = position + #policy.rules + 1
    local historyAt = offset + 8 * policy.width
    if #value >= historyAt - 1 and sub(value, position, offset - 1) == policy.rules .. '|' then
      state.s = readNumbers(policy.width, value, offset)
    else
      state.s, historyAt = carryOver(state, position)
    end
    if state.s then
      state.historyAt, state.ends, state.history = historyAt, copyHistory(value, historyAt)
      return state
    end
  end
  state.s, state.extras = freshNumbers(policy), NO_EXTRAS
  for i = 1, isLook and 0 or #state.limits do
    if state.limits[i].entries then drop(state.limits[i].entries) end
  end
  return state
end

-- Returns the state of an entry, to change it. It is read on first use: a repeated request may need none.
local function stateOf(entry)
  entry.state = entry.state or readState(entry, false)
  return entry.state
end

-- Returns the state of an entry for a look. It may be advanced: either it is never written, or an earlier command has
-- changed it at this instant.
local function lookAt(entry) return entry.state or readState(entry, true) end

local function answerNote(note)
  if note then filled, reply[filled + 1] = filled + 1, note end
end

-- Runs the checks of plain limits for one key in order: costs with commas, or with "?" to peek.
local function runChecks(entry, text)
  for mark, digits in string.gmatch(text, '(%??)(%d+)') do
    local cost, consume = tonumber(digits), mark == ''
    local state = (consume and cost > 0 and stateOf or lookAt)(entry)
    answerNote(noteOf(state, not consume))
    if check(state.policy, state.s, cost, consume and blockedFor(state) == 0) and cost > 0 then choose(state) end
  end
end

return stateOf, lookAt, answerNote, runChecks
