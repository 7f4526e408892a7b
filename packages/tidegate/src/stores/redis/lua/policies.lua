-- Reads policies of any limits.

local find, match, LARGEST, now, MAKE, KINDS, tokenBucket = ...

local WIDTHS = { tb = 2, fw = 2, cw = 3, sw = 3, sl = 3, cc = 4 }

local function isRuleNumber(number) return number > 0 and number < LARGEST end

-- Reads a limit from its rule, such as "tb,period,units" or "burst=fw,window". Returns nil for any other text: values
-- of other programs must not be misread. The kinds of later versions begin with their count of numbers: "3xy,…".
-- Such a kind needs no line here: it gets the first number of its rule as limit.window, and reads others from
-- limit.rule.
local function limitOf(text, capacity)
  local name, rule = nil, text
  if find(text, '=', 1, true) then name, rule = match(text, '^([^=]*)=(.*)$') end
  local limit
  local kind, period, units = match(rule, '^([tl]b),(%d+),(%d+)$')
  local window
  if kind then
    period, units = tonumber(period), tonumber(units)
    if not (isRuleNumber(period) and isRuleNumber(units)) then return nil end
    limit = tokenBucket(capacity, period, units)
    limit.queues = kind == 'lb'
  else
    kind, window = match(rule, '^([fs][wl]),(%d+)$')
    local grid
    if not kind then kind, window, grid = match(rule, '^(fw),(%d+),(1)$') end
    window = tonumber(window)
    if kind and kind ~= 'fl' and isRuleNumber(window) then limit = { kind = kind, window = window, grid = grid and 1 }
    elseif find(rule, '^cw,%l+,[%w/_+-]+$') then limit = { kind = 'cw' }
    elseif rule == 'cc' then limit = { kind = rule }
    else
      local width
      width, kind, window = match(rule, '^(%d%d?)(%l+),?(%d*)')
      if not width then return nil end
      limit = { width = tonumber(width), kind = MAKE[kind] and kind, window = tonumber(window) }
    end
  end
  limit.capacity, limit.name, limit.rule = capacity, name, rule
  limit.width = limit.width or WIDTHS[limit.kind]
  return limit
end

-- Sets the calendar window that contains now, from five instants that limit four windows. Returns false if there is
-- none.
local function setWindow(limit, boundaries)
  local start
  for boundary in string.gmatch(boundaries, '%d+') do
    local instant = tonumber(boundary)
    if start and now >= start and now < instant then
      limit.start, limit.finish = start, instant
      return true
    end
    start = instant
  end
  return false
end

-- Sets the refill, the weight and the guarantee of a fair share.
local function setShare(limit, text)
  local numbers = cjson.decode('[' .. text .. ']')
  limit.units, limit.period, limit.weight = unpack(numbers)
  limit.guaranteed = numbers[4] > 0 and { units = numbers[4], period = numbers[5] }
end

-- Reads a policy from its texts in ARGV; nil if now is outside of its calendar windows.
local function readPolicy(rules, capacities)
  local policy = {
    rules = rules, header = rules .. '|', choice = '', blockUs = 0, limits = {}, kinds = {}, ats = {}, width = 0,
    zeros = {},
  }
  if find(rules, '@', 1, true) then policy.choice, policy.rules = match(rules, '^(.*)@(.*)$') end
  if find(capacities, '!', 1, true) then
    local own, blockUs = match(capacities, '^(.*)!(%d+)$')
    capacities, policy.blockUs = own, tonumber(blockUs)
  end
  local nextRule = string.gmatch(policy.rules, '[^;]+')
  for text in string.gmatch(capacities, '[^;]+') do
    local capacity, soft, rest = match(text, '^(%d+)(s?):?(.*)$')
    local limit, i = limitOf(nextRule(), tonumber(capacity)), #policy.limits + 1
    limit.soft = soft == 's'
    if limit.kind == 'cw' and not setWindow(limit, rest) then return nil end
    if limit.kind == 'cc' then limit.window = tonumber(rest) end
    if limit.kind == 'fs' then setShare(limit, rest) end
    policy.hasEntries = policy.hasEntries or limit.kind == 'sl' or limit.kind == 'cc'
    policy.limits[i], policy.kinds[i], policy.ats[i] = limit, MAKE[limit.kind] and KINDS[limit.kind], policy.width + 1
    policy.width = policy.width + limit.width
  end
  policy.offset, policy.length = #policy.header + 1, #policy.header + 8 * policy.width
  local doubles = string.rep('d', policy.width)
  policy.format, policy.numbersFormat = '<c' .. #policy.header .. doubles, '<' .. doubles
  for i = 1, policy.width do policy.zeros[i] = 0 end
  return policy
end

return limitOf, readPolicy
