-- Reads the rules of stored values, which are needed if the limits of a key have changed. Twin of
-- algorithms/limit-base.ts.

local find, match, sub, LARGEST, kindOf, reply = ...

local function isRuleNumber(number) return number > 0 and number < LARGEST end

-- Gives a limit the name or period and the rule of its text, such as "fw,window", "burst=fw,window" or "~9=fw,window".
local function named(limit, text)
  local equals = find(text, '=', 1, true)
  limit.name, limit.rule = equals and sub(text, 1, equals - 1), equals and sub(text, equals + 1) or text
  if sub(text, 1, 1) == '~' then limit.ownPeriod, limit.name = limit.name, nil end
  return limit
end

-- Reads a limit without a capacity from its text. Returns nil for any other string: values of other programs must not
-- be misread. The kinds of later versions begin with their count of numbers, as "3xy,…", and get no `kind`.
local function limitOf(text)
  local rule = match(text, '^[^=]*=(.*)$') or text
  local kind, first, second = match(rule, '^(%l%l),(%d+),(%d+)$')
  if not kind then kind, first = match(rule, '^(%l%l),(%d+)$') end
  first, second = tonumber(first), tonumber(second)
  local limit
  if kind == 'tb' or kind == 'lb' then
    limit = second and isRuleNumber(first) and isRuleNumber(second) and kindOf('tb').create(0, first, second)
  elseif kind == 'fw' and second == 1 or (kind == 'fw' or kind == 'sw' or kind == 'sl') and not second then
    limit = isRuleNumber(first) and kindOf(kind).create(0, first, second)
  elseif find(rule, '^6c[wp],%l+,[%w/_+-]+$') then
    limit = kindOf('cw').create(0, 0, 0, 0, find(rule, '^6cp'))
  elseif rule == 'cc' then limit = kindOf('cc').create(0)
  elseif rule == '10fs' then limit = { kind = 'fs' }
  elseif find(rule, '^%d%d?%l') then limit, reply.hasSkipped = { width = tonumber(match(rule, '^%d+')) }, true
  end
  if limit and limit.kind then limit.width = kindOf(limit.kind).width end
  return limit and named(limit, text)
end

-- Returns the id of the count of limit i: its name and its rule, with a number if limits before it have the same.
local function countId(limits, i)
  local limit, same = limits[i], 1
  if limit.name then return limit.name .. '=' .. limit.rule end
  for n = 1, i - 1 do
    if not limits[n].name and limits[n].rule == limit.rule then same = same + 1 end
  end
  return same > 1 and limit.rule .. '#' .. same or limit.rule
end

-- Gives the limits of a policy their names and rules.
local function nameLimits(policy)
  local nextText = not policy.limits[1].rule and string.gmatch(policy.rules, '[^;]+')
  for i = 1, nextText and #policy.limits or 0 do named(policy.limits[i], nextText()) end
end

return limitOf, countId, nameLimits
