-- Reads the states of keys of any limits and values, and runs their plain checks.

local sub, pack, reply, filled, policies, values, KINDS, readNumbers, readUsual, freshNumbers, unusedFrom, check,
  drop, NO_EXTRAS, createExtras, readExtras, countId, blockedFor, choose, noteOf, carryOver, loadHistory = ...

-- By position in KEYS: the policy of each key, its state once a command may have changed it, and its state for looks.
local policyOf, states, looks = {}, {}, {}

for _, named in ipairs(policies) do
  local policy = named.general
  policy.extras, policy.marks = createExtras(policy.choice, true), {}
  for i, limit in ipairs(policy.limits) do
    policy.kinds[i] = KINDS[limit.kind]
    policy.marks[i] = policy.ats[i] + (policy.kinds[i].mark or 0)
    policy.hasBucket = policy.hasBucket or limit.kind == 'tb' and not limit.queues
    policy.hasPermits = policy.hasPermits or limit.kind == 'cc'
    policy.hasCounts = policy.hasCounts or limit.kind ~= 'cc'
    if limit.kind == 'sl' or limit.kind == 'cc' then
      limit.suffix, limit.forKeys = ':' .. countId(policy.limits, i), { __index = limit }
    end
  end
  -- The value of a key after its last permit. A missing key is the same, and takes less time.
  policy.vacant = policy.hasPermits and policy.choice == '' and pack(policy.format, policy.header, unpack(policy.zeros))
  for position = #policyOf + 1, named.last do policyOf[position] = policy end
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

-- Reads a value with extras, or of other rules, into its state. Returns nil if it is malformed.
local function readUnusual(state)
  local policy, value, position = state.policy, state.value, readExtras(state)
  if not position then return nil end
  local offset = position + #policy.rules + 1
  local after = offset + 8 * policy.width
  if #value < after - 1 or sub(value, position, offset - 1) ~= policy.rules .. '|' then
    state.s, after = carryOver(state, position)
  else
    state.s = readNumbers(policy.width, value, offset)
  end
  if state.s and after <= #value then loadHistory(state, after) end
  return state.s
end

-- Reads the state of a key. A missing or foreign value counts as never used.
local function readState(position, isLook)
  local policy, key, value = policyOf[position], KEYS[position], values[position]
  local limits = policy.hasEntries and limitsFor(policy, key, isLook) or policy.limits
  local s = value and readUsual(policy, value)
  local state = {
    policy = policy, key = key, limits = limits, s = s, value = value, before = s and unusedFrom(policy, s) or 0,
    extras = s and policy.extras or NO_EXTRAS,
  }
  if s then
    local ends = #value > policy.length and loadHistory(state, policy.length + 1) or 0
    if ends > state.before then state.before = ends end
    return state
  end
  if value and readUnusual(state) then return state end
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
local function lookAt(position)
  local state = states[position] or looks[position] or readState(position, true)
  -- A log or permits would skip their ended entries twice.
  if not state.policy.hasEntries then looks[position] = state end
  return state
end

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
