-- Claims: the units of a key that leases and reservations hold. Twin of algorithms/claims.ts.

local pack, unpackNumbers, sub, LARGEST, now, CLAIM, CLAIM_SIZE, MAX_CLAIMS, historyOf = ...

-- Stands for reservations in the place of a node's id.
local NO_NODE = '        '

-- Adds units to the claim of a reservation that ends at `ends`; below 0, removes them.
local function changeClaim(state, since, ends, ttlUs, units)
  local history, kept = state.history or historyOf(state), ''
  local claims, last = history.claims, ends + -ends % ttlUs
  for position = 1, #claims, CLAIM_SIZE do
    local at, _, held, own, node = unpackNumbers(CLAIM, claims, position)
    if own == last and at == since and node == NO_NODE then
      units = units + held
    elseif own > now then
      kept = kept .. sub(claims, position, position + CLAIM_SIZE - 1)
    end
  end
  if units > 0 and #kept < MAX_CLAIMS * CLAIM_SIZE then
    kept = kept .. pack(CLAIM, since, 0, units, last, NO_NODE)
    if ends > history.ends then history.ends = ends end
  end
  history.claims = kept
end

-- Returns the units of a key that are held. Calls `each`, if there is one, with instant, units and node of each claim.
local function heldOf(state, each)
  local claims, total = state.history and state.history.claims or '', 0
  for position = 1, #claims, CLAIM_SIZE do
    local at, _, held, ends, node = unpackNumbers(CLAIM, claims, position)
    if ends > now and held > 0 and held < LARGEST then
      total = total + held
      if each then each(at, held, node) end
    end
  end
  return total
end

-- Returns the start of a key's newest period, or 0.
local function latestStart(state)
  local latest, limits = 0, state.limits
  for i = 1, #limits do
    local kind, start = limits[i].kind, state.s[state.policy.ats[i]]
    if (kind == 'fw' or kind == 'cw' or kind == 'cp') and start > latest then latest = start end
  end
  return latest
end

return NO_NODE, changeClaim, heldOf, latestStart
