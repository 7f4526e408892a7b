-- The levels of keys whose policies have thresholds. Twin of levelsOf() in memory/memory-keys.ts.

local max, policyOf, peekState, peek, heldOf, push = ...

-- Appends the levels of a key to a list, or to a new one, and returns it; nil if there are none so far.
local function addLevels(levels, position)
  if not policyOf[position].isWatched then
    return levels
  end
  local state = peekState(position)
  peek(state, 0)
  levels = levels or {}
  for i, limit in ipairs(state.limits) do
    local at, kind = state.policy.ats[i], state.policy.kinds[i]
    local since, used = kind.period and state.s[at] or 0, kind.consumed(limit, state.s, at)
    heldOf(state, function(instant, held)
      if instant >= since then
        used = used - held
      end
    end)
    levels[#levels + 1] = max(used, 0)
  end
  return levels
end

-- Appends levels to the reply: those before a command, and then those after it.
local function pushLevels(levels)
  push('!')
  for _, level in ipairs(levels) do
    push(level)
  end
end

return addLevels, pushLevels
