-- Reads the rules of stored values, which are needed if the limits of a key have changed. Twin of
-- algorithms/stored-rules.ts.

local find, match, sub, LARGEST, kindOf, reply = ...

local function isRuleNumber(number) return number > 0 and number < LARGEST end

-- Returns the id that a rule stands for if none is stored with it.
local function impliedId(limit)
  if limit.kind == 'cw' then
    local per = match(limit.rule, ',(%l+)')
    return per == 'day' and '/1d' or per == 'week' and '/7d' or '/' .. per
  end
  if limit.kind == 'tb' then return '/1s' end
  if limit.kind == 'cc' then return '/concurrency' end
  for unit, us in string.gmatch(limit.window and 'd=864e8 h=36e8 m=6e7 s=1e6 ms=1e3' or '', '(%l+)=(%w+)') do
    if limit.window % us == 0 then return '/' .. limit.window / us .. unit end
  end
  return '/' .. limit.rule
end

-- Gives a limit the parts of its text, such as "cc", "burst=tb,period,units" or "~fw,window#capacity".
local function named(limit, text)
  limit.text, limit.isOwnRule, limit.countId = text, sub(text, 1, 1) == '~', match(text, '^~?([^#]*)')
  limit.rule, limit.storedCapacity = match(limit.countId, '[^=]*$'), tonumber(match(text, '#(%d+)$') or 0)
  limit.id = match(limit.countId, '^(.*)=') or impliedId(limit)
  return limit
end

-- Reads a limit without a capacity from its text. Returns nil for any other string: values of other programs must not
-- be misread. The kinds of later versions begin with their count of numbers, as "3xy,…", and get no `kind`.
local function parseLimit(text)
  local rule = match(match(text, '^(.*)#%d+$') or text, '[^=~]*$')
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

-- Gives the limits of a policy their ids and rules.
local function nameLimits(policy)
  local nextText = not policy.limits[1].rule and string.gmatch(policy.rules, '[^;]+')
  for i = 1, nextText and #policy.limits or 0 do named(policy.limits[i], nextText()) end
end

return parseLimit, nameLimits
