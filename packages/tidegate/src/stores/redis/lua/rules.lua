-- Reads the rules of stored values, which are needed if the limits of a key have changed. Twin of
-- algorithms/state/stored-rules.ts.

local find, match, sub, LARGEST, kindOf, reply = ...

-- Returns the captures of a pattern as a list of numbers; nil if it does not match, or if one is out of range.
local function numbersIn(rule, pattern)
  local numbers = { match(rule, pattern) }
  for i = 1, #numbers do
    numbers[i] = tonumber(numbers[i])
    if numbers[i] == 0 or numbers[i] >= LARGEST then
      return nil
    end
  end
  return numbers[1] and numbers
end

-- Returns the id that a rule stands for if none is stored with it.
local function impliedId(limit)
  if limit.kind == 'cw' then
    return kindOf('cw').impliedId(limit.rule)
  end
  if limit.kind == 'tb' then
    return '/1s'
  end
  if limit.kind == 'cc' then
    return '/concurrency'
  end
  for unit, us in string.gmatch(limit.window and 'd=864e8 h=36e8 m=6e7 s=1e6 ms=1e3' or '', '(%l+)=(%w+)') do
    if limit.window % us == 0 then
      return '/' .. limit.window / us .. unit
    end
  end
  return '/' .. limit.rule
end

-- Gives a limit the parts of its text, such as "cc", "burst=tb,period,units,capacity" or "~fw,window".
local function named(limit, text)
  limit.text, limit.isOwnRule, limit.countId = text, sub(text, 1, 1) == '~', match(text, '^~?(.*)')
  limit.rule = match(limit.countId, '[^=]*$')
  limit.id = match(limit.countId, '^(.*)=') or impliedId(limit)
  return limit
end

-- Reads a limit without a capacity from its text. Returns nil for any other string: values of other programs must not
-- be misread. The kinds of later versions begin with their count of numbers, as "3xy,…", and get no `kind`.
local function parseLimit(text)
  local rule = match(text, '[^=~]*$')
  local kind = kindOf(find(rule, '^6c') and 'cw' or sub(rule, 1, 2))
  local arguments = kind and kind.decode(rule, numbersIn)
  local limit = arguments and kind.create(0, unpack(arguments)) or nil
  if limit then
    limit.width = kind.width
  elseif find(rule, '^%d%d?%l') then
    limit, reply.hasSkipped = { width = tonumber(match(rule, '^%d+')) }, true
  end
  return limit and named(limit, text)
end

-- Gives the limits of a policy their ids and rules.
local function nameLimits(policy)
  local nextText = not policy.limits[1].rule and string.gmatch(policy.rules, '[^;]+')
  for i = 1, nextText and #policy.limits or 0 do
    named(policy.limits[i], nextText())
  end
end

return parseLimit, nameLimits
