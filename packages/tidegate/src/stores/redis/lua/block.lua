-- The block of a policy with `blockFor`: the last of its limits. Only a denial changes it. Twin of algorithms/block.ts.

local max, min, now, NEVER, MAKE = ...

local function unchanged() end

function MAKE.bl()
  local function left(_, s, at) return max(s[at] - now, 0) end
  return {
    width = 1,
    advance = function(limit, s, at) s[at] = min(s[at], now + limit.window) end,
    wait = left,
    take = unchanged,
    charge = unchanged,
    give = unchanged,
    reset = left,
  }
end

-- Blocks a key that was denied. Returns the longest wait. See startBlock() in algorithms/key-state.ts.
local function startBlock(state, wait, waits)
  local last = #state.limits
  local limit = state.limits[last]
  if limit.kind ~= 'bl' or waits[last] > 0 or wait == NEVER then return wait end
  state.s[state.policy.ats[last]] = now + limit.window
  waits[last] = limit.window
  return max(wait, limit.window)
end

return startBlock
