-- A take with `chargeDenied`.

local reply, filled, list, stateOf, take, charge, STORE_CHOICE, answerStanding, AT_THEIR_COSTS = ...

-- Like take(). If that denies, drops its answer, and charges the costs as a debt. In an allowed take, only a part
-- in shadow mode can have a wait.
local function takeOrCharge(first, last)
  local start = filled
  local longest, delays = take(first, last)
  for i = first, delays and last or 0, 3 do
    local isLeft = longest > 0 or delays[i] and delays[i].wait > 0
    if isLeft and list[i + 1] > 0 then
      charge(stateOf(list[i]), list[i + 1], STORE_CHOICE)
    end
  end
  if longest == 0 then
    return
  end
  for n = start + 1, filled do
    reply[n] = nil
  end
  filled = start
  answerStanding(0, first, last, AT_THEIR_COSTS)
end

return takeOrCharge
