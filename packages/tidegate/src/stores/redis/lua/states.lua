-- Reads and writes the states of keys, of any limits and values. A state has its `policy`, `key` and `limits`; in `s`
-- the numbers of all limits, those of limit i from policy.ats[i] on; its `value` in Redis, if there is any; an instant
-- `before` that its expiry covers, or 0; its `metadata`; and its `ledger`, if it has one.

-- stylua: ignore
local pack, find, sub, call, now, values, write, policyOf, readNumbers, drop, NO_METADATA, readMetadata, buildHead,
  carryOver, ENTRY_SIZE, loadLedger, refundsText, reply = ...

-- By position in KEYS: the state of each key once a command may have changed it, and its state for peeks.
local states, peeked = { nil }, {}

-- Returns the instant from which the numbers of a key are as if never used; 0 if no limit has one.
local function unusedFrom(policy, s)
  local latest, limits, kinds, ats = 0, policy.limits, policy.kinds, policy.ats
  for i = 1, #limits do
    local instant = kinds[i].unusedFrom(limits[i], s, ats[i])
    if instant > latest then
      latest = instant
    end
  end
  return latest
end

-- Reads a value with metadata, or of other rules, into its state. Returns nil if it is malformed.
local function readUnusual(state)
  local policy, value, position = state.policy, state.value, readMetadata(state)
  if not position then
    return nil
  end
  local offset = position + #policy.rules + 1
  local after = offset + 8 * policy.width
  if #value < after - 1 or sub(value, position, offset - 1) ~= policy.rules .. '|' then
    state.s, after = carryOver(state, position)
  else
    state.s = readNumbers(policy.width, value, offset)
  end
  if state.s and after <= #value then
    loadLedger(state, after)
  end
  return state.s
end

-- For `isPeek` of readState().
local TO_PEEK, TO_CHANGE = true, false

-- Reads the state of a key. A missing or foreign value counts as never used.
local function readState(position, isPeek)
  local policy, key, value = policyOf[position], KEYS[position], values[position]
  local limits = policy.hasEntries and { unpack(policy.limits) } or policy.limits
  for i = 1, policy.hasEntries and #limits or 0 do
    -- A log and permits get the name of their Redis key. The limit is the metatable for its other fields.
    local limit = limits[i]
    if limit.suffix then
      limits[i] = setmetatable({ entries = key .. limit.suffix, skip = isPeek and 0, renewed = false }, limit)
    end
  end
  local isUsual = value and #value >= policy.length and find(value, policy.header, 1, true) == 1
  local s = isUsual and readNumbers(policy.width, value, #policy.header + 1, policy.format)
  local state = {
    policy = policy,
    key = key,
    limits = limits,
    s = s,
    value = value,
    before = s and unusedFrom(policy, s) or 0,
    metadata = s and policy.metadata or NO_METADATA,
    ledger = nil,
  }
  if s then
    local ends = #value > policy.length and loadLedger(state, policy.length + 1) or 0
    if ends > state.before then
      state.before = ends
    end
    return state
  end
  if value and readUnusual(state) then
    return state
  end
  if value then
    reply.hasSkipped = true
  end
  state.s, state.metadata = {}, NO_METADATA
  for i = 1, policy.width do
    state.s[i] = 0
  end
  for i = 1, policy.hasEntries and not isPeek and #limits or 0 do
    if limits[i].entries then
      drop(limits[i].entries)
    end
  end
  return state
end

-- Returns the state of a key, to change it. It is read on first use: a repeated request may need none.
local function stateOf(position)
  local state = states[position] or readState(position, TO_CHANGE)
  states[position] = state
  return state
end

-- Returns the state of a key for a peek. It may be advanced: either it is never written, or an earlier command has
-- changed it at this instant.
local function peekState(position)
  local state = states[position] or peeked[position] or readState(position, TO_PEEK)
  -- A log or permits would skip their ended entries twice.
  if not state.policy.hasEntries then
    peeked[position] = state
  end
  return state
end

-- Writes a key if it has changed. A new key that is still unused is not written, and a vacant one is deleted.
local function writeState(state)
  local policy, s, old, ledger = state.policy, state.s, state.value, state.ledger
  local head, ends, tail, unused = policy.header, now, not ledger and state.ended or '', unusedFrom(policy, s)
  if state.metadata ~= policy.metadata then
    head, ends = buildHead(state)
  end
  if ledger and now < ledger.ends then
    local entries, refunds = ledger.entries, ledger.refunds or ''
    if refunds ~= '' and type(refunds) ~= 'string' then
      refunds = refundsText(refunds, policy)
    end
    tail = pack('<ddd', ledger.ends, ledger.resetAt, #entries / ENTRY_SIZE) .. entries .. refunds
    if ends < ledger.ends then
      ends = ledger.ends
    end
  end
  if unused < now then
    unused = now
  end
  if ends < unused then
    ends = unused
  end
  if ends == now and not old then
    return
  end
  local value = head .. pack(policy.format, unpack(s)) .. tail
  if value == policy.vacant then
    return call('DEL', state.key)
  end
  if value ~= old then
    write(state.key, value, ends, state.before)
  end
  for i = 1, policy.hasEntries and #state.limits or 0 do
    local limit = state.limits[i]
    -- A log or a set of permits without units is gone.
    if s[policy.ats[i]] > 0 and limit.entries and (value ~= old or limit.renewed) then
      write(limit.entries, nil, unused, 0)
    end
  end
end

return states, stateOf, peekState, writeState
