-- The extras of a key: the choice of its last charge, its block, and the counts of limits that are not in force. Twin
-- of algorithms/extras.ts.
--
-- A value with a block or absent counts begins with "!", so plain-checks.lua does not read it. Then follow doubles: the
-- end of the block, its whole length, the end of all absent counts, and the length of their text. That text has the
-- three numbers of the merged count, the ids of the absent counts with ";" between them, "|", and their numbers.
-- It is read only if the limits change.
-- The choice and "@" come last, before the rules.

local min, pack, match, sub, now, parseLimit, readNumbers = ...

-- Bytes before the text of the absent counts.
local EXTRAS_SIZE = 33

-- Keys without extras share these, and keys with a choice alone those of their policy. Change none but ownExtras().
local NO_EXTRAS = { choice = '', blockedUntil = 0, absentUntil = 0, isShared = true }

local function ownExtras(state)
  if state.extras.isShared then
    state.extras = { choice = state.extras.choice, blockedUntil = 0, blockUs = 0, absentUntil = 0, text = '' }
  end
  return state.extras
end

-- Reads the extras of a state's value, as they are at now. Returns the position of its rules; nil if it is malformed.
local function readExtras(state)
  local value, position = state.value, 1
  if sub(value, 1, 1) == '!' then
    local head = #value > EXTRAS_SIZE and readNumbers(4, value, 2)
    if not head or head[4] % 1 ~= 0 or head[4] > #value then return nil end
    local extras = ownExtras(state)
    position = EXTRAS_SIZE + 1 + head[4]
    if head[1] > now then extras.blockedUntil, extras.blockUs = min(head[1], now + head[2]), head[2] end
    if head[3] > now then extras.absentUntil, extras.text = head[3], sub(value, EXTRAS_SIZE + 1, position - 1) end
  end
  local choice, after = match(value, '^([^@|]+)@()', position)
  if choice then ownExtras(state).choice = choice end
  return after or position
end

-- Reads limits and their numbers as counts: { id, limit, s }. Also returns the position after them. Returns nil if the
-- text is malformed.
local function readCounts(text, position, key)
  local ids, at = match(text, '^([%w,;/_+.=~-]*)|()', position)
  if not ids then return nil end
  local counts = {}
  for id in string.gmatch(ids, '[^;]+') do
    local limit, i = parseLimit(id), #counts + 1
    local s = limit and i <= 64 and #text >= at - 1 + 8 * limit.width and readNumbers(limit.width, text, at)
    if not s then return nil end
    at = at + 8 * limit.width
    counts[i] = { id = limit.countId, index = i, limit = limit, s = s }
    if limit.kind == 'sl' or limit.kind == 'cc' then limit.entries = key .. ':' .. counts[i].id end
  end
  return counts, at
end

-- Returns the absent counts of a key, to change them, and its merged count: { units, from, until }.
local function loadAbsent(state)
  local extras = ownExtras(state)
  if not extras.absent then
    extras.merged = #extras.text > 24 and readNumbers(3, extras.text, 1) or { 0, 0, 0 }
    extras.absent = readCounts(extras.text, 25, state.key) or {}
  end
  return extras.absent, extras.merged
end

-- Returns the text before the numbers of a state, and the instant from which it is of no use.
local function buildHead(state)
  local extras, policy = state.extras, state.policy
  local ends = extras.blockedUntil > extras.absentUntil and extras.blockedUntil or extras.absentUntil
  if ends == 0 and extras.choice == policy.choice then return policy.header, 0 end
  local head, text = (extras.choice == '' and '' or extras.choice .. '@') .. policy.rules .. '|', extras.text
  if extras.absent and extras.absentUntil > 0 then
    local ids, numbers = {}, ''
    for i, count in ipairs(extras.absent) do
      ids[i], numbers = count.limit.text, numbers .. pack('<' .. string.rep('d', #count.s), unpack(count.s))
    end
    text = pack('<ddd', unpack(extras.merged)) .. table.concat(ids, ';') .. '|' .. numbers
  end
  if ends > 0 then
    head = '!' .. pack('<dddd', extras.blockedUntil, extras.blockUs, extras.absentUntil, #text) .. text .. head
  end
  return head, ends
end

-- Returns the us until a key's block ends; 0 if it is not blocked.
local function blockedFor(state)
  local left = state.extras.blockedUntil - now
  return left > 0 and left or 0
end

-- Blocks a key, unless its block lasts longer. Without `us`, ends its block.
local function block(state, us)
  local extras = ownExtras(state)
  if not us then extras.blockedUntil, extras.blockUs = 0, 0
  elseif now + us > extras.blockedUntil then extras.blockedUntil, extras.blockUs = now + us, us end
end

-- Stores the choice of a charge.
local function choose(state)
  if state.extras.isShared then state.extras = state.policy.extras else state.extras.choice = state.policy.choice end
end

return NO_EXTRAS, readExtras, readCounts, loadAbsent, buildHead, blockedFor, block, choose
