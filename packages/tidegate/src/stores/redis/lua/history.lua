-- The history of a key: its last reset, the demands of nodes, by which leases are shared out, and the refunds (see
-- refunds.lua). It follows the numbers in the key's value, and most keys have none.
--
-- Format: doubles: the end of the history, the instant of the last reset, and the number of demands. For each demand
-- its instant, its units and the node's id of eight characters, the latest last. Then, if there are refunds, the id of
-- the rules that they belong to and the refunds of all limits.

local pack, unpackNumbers, sub, LARGEST = ...

-- Bytes of one demand.
local NODE_SIZE = 24

-- Reads a history that begins at `position`. Returns its end, the last reset, and the positions of the demands and of
-- the refunds. Returns nil if it is malformed. A history that has ended must be ignored.
local function readHistory(value, position)
  local size = #value - position + 1
  if size < 24 or size % 8 ~= 0 then return nil end
  local ends, resetAt, nodes = unpackNumbers('<ddd', value, position)
  if not (ends >= 0 and ends < LARGEST and resetAt >= 0 and resetAt < LARGEST) then return nil end
  local from = position + 24
  local to = from + NODE_SIZE * nodes
  if not (nodes >= 0 and nodes % 1 == 0 and to <= #value + 1) then return nil end
  return ends, resetAt, from, to
end

-- Returns the end and the text of a history that stays as it is; 0 and '' if it is malformed.
local function copyHistory(value, position)
  local ends = readHistory(value, position)
  return ends or 0, ends and sub(value, position) or ''
end

-- Returns an id of eight characters for the rules of a policy.
local function idOf(policy)
  policy.id = policy.id or sub(redis.sha1hex(policy.rules), 1, 8)
  return policy.id
end

local function historyText(ends, resetAt, demands, refunds)
  return pack('<ddd', ends, resetAt, #demands / NODE_SIZE) .. demands .. refunds
end

return NODE_SIZE, readHistory, copyHistory, idOf, historyText
