-- Reads the states of keys of any limits and values, and runs their plain checks.

local sub, find, reply, filled, policies, values, KINDS, readNumbers, freshNumbers, unusedFrom, check, drop, NO_EXTRAS,
  createExtras, readExtras, countId, blockedFor, choose, noteOf, carryOver, loadHistory = ...

-- By position in KEYS: the policy of each key, and its state once a command may have changed it.
local policyOf, states = {}, {}

local count = 0
for _, named in ipairs(policies) do
  local policy = named.general
  policy.extras = createExtras(policy.choice, true)
  for i, limit in ipairs(policy.limits) do
    policy.kinds[i] = KINDS[limit.kind]
    policy.hasBucket = policy.hasBucket or limit.kind == 'tb' and not limit.queues
    policy.hasPermits = policy.hasPermits or limit.kind == 'cc'
    policy.hasCounts = policy.hasCounts or limit.kind ~= 'cc'
    if limit.kind == 'sl' or limit.kind == 'cc' then
      limit.suffix, limit.forKeys = ':' .. countId(policy.limits, i), { __index = limit }
    end
  end
  for position = count + 1, count + 1 + named.last - named.first do
    policyOf[position], states[position], count = policy, false, position
  end
end

-- Returns the limits of a policy for one key: a log and permits have the name of their Redis key.
local function limitsFor(policy, key, isLook)
  local limits = { unpack(policy.limits) }
  for i = 1, #limits do
    local limit = limits[i]
    if limit.suffix then
      limits[i] = setmetatable({ entries = key .. limit.suffix, skip = isLook and 0, renewed = false }, limit.forKeys)
    end
  end
  return limits
end

-- Reads the numbers of a value with extras, or of other rules. Returns the position after them too.
local function readUnusual(state)
  local policy, value, position = state.policy, state.value, readExtras(state)
  if not position then return nil end
  local offset = position + #policy.rules + 1
  local after = offset + 8 * policy.width
  if #value < after - 1 or sub(value, position, offset - 1) ~= policy.rules .. '|' then
    return carryOver(state, position)
  end
  return readNumbers(policy.width, value, offset), after
end

-- Reads the state of a key. A missing or foreign value counts as never used.
local function readState(position, isLook)
  local policy, key, value = policyOf[position], KEYS[position], values[position]
  local limits = policy.hasEntries and limitsFor(policy, key, isLook) or policy.limits
  local state = {
    policy = policy, key = key, limits = limits, s = false, value = value, before = 0, extras = NO_EXTRAS,
    history = false,
  }
  if value then
    local isUsual, s, after = #value >= policy.length and find(value, policy.header, 1, true) == 1, nil, nil
    if isUsual then s, after = readNumbers(policy.width, value, policy.offset, policy.numbersFormat), policy.length + 1
    else s, after = readUnusual(state) end
    if s then
      local ends = after <= #value and loadHistory(state, after) or 0
      if isUsual then
        local unused = unusedFrom(policy, s)
        state.extras, state.before = policy.extras, unused > ends and unused or ends
      end
      state.s = s
      return state
    end
  end
  state.s, state.extras = freshNumbers(policy), NO_EXTRAS
  for i = 1, policy.hasEntries and not isLook and #limits or 0 do
    if limits[i].entries then drop(limits[i].entries) end
  end
  return state
end

-- Returns the state of a key, to change it. It is read on first use: a repeated request may need none.
local function stateOf(position)
  local state = states[position] or readState(position, false)
  states[position] = state
  return state
end

-- Returns the state of a key for a look. It may be advanced: either it is never written, or an earlier command has
-- changed it at this instant.
local function lookAt(position) return states[position] or readState(position, true) end

local function answerNote(note)
  if note then filled, reply[filled + 1] = filled + 1, note end
end

-- Runs the checks of plain limits for one key in order: costs with commas, or with "?" to peek.
local function runChecks(position, text)
  for mark, digits in string.gmatch(text, '(%??)(%d+)') do
    local cost, consume = tonumber(digits), mark == ''
    local state = (consume and cost > 0 and stateOf or lookAt)(position)
    answerNote(noteOf(state, not consume))
    if check(state.policy, state.s, cost, consume and blockedFor(state) == 0) and cost > 0 then choose(state) end
  end
end

return policyOf, states, stateOf, lookAt, answerNote, runChecks
